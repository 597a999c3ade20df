/* Wires the components together. They know each other only through the pointers passed here. */
#include "broker.h"

#include <assert.h>
#include <ev.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/metrics_subscriptions.h"
#include "admin/telemetry.h"
#include "auth/acls.h"
#include "auth/audit.h"
#include "auth/broker_limits.h"
#include "auth/group_topics.h"
#include "auth/oauth.h"
#include "auth/quotas.h"
#include "auth/table_cache.h"
#include "auth/users.h"
#include "base/cancellation.h"
#include "base/clock.h"
#include "base/deferred.h"
#include "base/heap.h"
#include "base/memory.h"
#include "base/password_hash.h"
#include "base/report.h"
#include "base/reservation.h"
#include "base/worker.h"
#include "cluster/broker_registry.h"
#include "cluster/connector_runner.h"
#include "cluster/housekeeping.h"
#include "cluster/stats.h"
#include "db/control.h"
#include "db/database.h"
#include "db/health.h"
#include "db/listen.h"
#include "db/pool.h"
#include "db/primary.h"
#include "descriptors.h"
#include "endpoints.h"
#include "group/commit_batch.h"
#include "group/configured_groups.h"
#include "group/heartbeats.h"
#include "group/offset_lookups.h"
#include "group/repeated_commits.h"
#include "kv/read.h"
#include "kv/watch.h"
#include "kv/write.h"
#include "log/append/append.h"
#include "log/append/outbox_relay.h"
#include "log/notify.h"
#include "log/read/fetcher.h"
#include "log/read/read.h"
#include "log/read/standby_read.h"
#include "log/read/tail_cache.h"
#include "log/remote/remote_storage.h"
#include "log/transactions.h"
#include "log/wake.h"
#include "log/watermarks.h"
#include "net/budget.h"
#include "net/listener.h"
#include "security.h"
#include "server/access.h"
#include "status.h"
#include "topic/topics.h"

#define APPEND_LOCK_WAIT_CONNECTIONS 4u
#define APPEND_BATCH_MAX_REQUESTS 512u
#define CONNECT_THREADS_MAX 32u
/* Logins and schemas have their own thread pools, so that a flood of either delays nothing else. */
#define LOGIN_THREADS 1u
#define SCHEMA_THREADS 1u
/* Schema checks and pattern matches are cancelled this long after shutdown begins. */
#define COMPUTATION_GRACE_US 1000000
#define DRAIN_POLL_SECONDS 0.01
#define REPLACED_POLL_SECONDS 1.0
#define PERIOD_SECONDS 5.0
/* Descriptors other than client, HTTP and PostgreSQL sockets: event loop and thread internals,
 * files, and extra sockets for parallel connection attempts. */
#define OTHER_DESCRIPTORS 64u
/* The descriptors that a broker holds in any case, besides its PostgreSQL connections. */
#define OWN_DESCRIPTORS 32u

struct broker_process {
  struct services parts;
  char *conninfo; /* a copy that survives reloads */
  struct database database;
  struct worker_pool *login_workers;
  struct memory_budget memory;
  struct db_health health;
  struct broker_limits limits;
  struct configured_groups *configured_groups;
  struct read_pool *reads;
  struct fetcher_services following;
  struct listen *listen;
  struct table_cache epoch_cache;
  int32_t log_epoch; /* as last read */
  struct housekeeping *housekeeping;
  struct outbox *outbox;
  struct connector_runner *connectors;
  struct watermarks *watermarks;
  struct endpoints endpoints;
  struct listener *listener;
  struct status *status;
  struct front_ends front_ends;
  char application_name[400];
  bool is_serving_stopped; /* by a shutdown, or because the schema was upgraded */
  bool needs_restart;
  bool draining;
  bool is_drained; /* all requests have finished within the drain timeout */
  int64_t drain_deadline_us;
  ev_timer drain_timer;
  ev_timer timer; /* polls for readiness, then runs periodic tasks */
};

/* ------------------------------------------------------------------ notifications */

/* A notification is only a hint, because PostgreSQL cannot restrict who sends one. A handler may
 * discard cached data or start a lookup, and must not act on the payload in any other way. */

static void on_topic(void *owner, const char *name) {
  struct broker_process *broker = owner;
  int64_t log_id = topics_forget(broker->parts.topics, slice_text(name));
  configured_groups_note_topic(broker->configured_groups, slice_text(name));
  heartbeats_note_catalog_change(broker->parts.heartbeats);
  if (log_id) wake_signal_log(broker->parts.wake, log_id);
}

/* LOG: the log no longer belongs to a topic. */
static void on_log(void *owner, const char *log_id) {
  wake_signal_log(((struct broker_process *)owner)->parts.wake, strtoll(log_id, NULL, 10));
}

/* LOG PARTITION OFFSET: records below the offset were removed. */
static void on_trimmed(void *owner, const char *text) {
  long long log_id, offset;
  int partition;
  if (sscanf(text, "%lld %d %lld", &log_id, &partition, &offset) != 3) return;
  read_pool_trim(((struct broker_process *)owner)->reads, log_id, partition, offset);
}

static void on_group(void *owner, const char *name) {
  heartbeats_forget_group(((struct broker_process *)owner)->parts.heartbeats, slice_text(name));
}

static void on_brokers(void *owner, const char *rest) {
  (void)rest;
  broker_registry_refresh(((struct broker_process *)owner)->parts.broker_registry);
}

static void on_users(void *owner, const char *rest) {
  (void)rest;
  users_read_table(((struct broker_process *)owner)->parts.users);
}

static void on_acls(void *owner, const char *rest) {
  (void)rest;
  acls_read(((struct broker_process *)owner)->parts.acls);
}

static void on_metrics_subscriptions(void *owner, const char *rest) {
  (void)rest;
  table_cache_read(&((struct broker_process *)owner)->parts.metrics_subscriptions->table);
}

static void on_quotas(void *owner, const char *rest) {
  (void)rest;
  quotas_read(((struct broker_process *)owner)->parts.quotas);
}

static void on_outbox(void *owner, const char *rest) {
  (void)rest;
  outbox_wake(((struct broker_process *)owner)->outbox);
}

static void on_connectors(void *owner, const char *rest) {
  (void)rest;
  connector_runner_wake(((struct broker_process *)owner)->connectors);
}

static void on_listener(void *owner, const char *rest) {
  (void)rest;
  housekeeping_wake(((struct broker_process *)owner)->housekeeping);
}

/* LOG PARTITION: the high watermark lags behind the log end offset. */
static void on_unreplicated(void *owner, const char *text) {
  long long log_id;
  int partition;
  if (sscanf(text, "%lld %d", &log_id, &partition) != 2) return;
  watermarks_advance(((struct broker_process *)owner)->watermarks, log_id, partition);
}

/* A new log epoch has begun, which changes the leader epoch of every partition. */
static void on_epoch(void *owner, const char *rest) {
  (void)rest;
  table_cache_read(&((struct broker_process *)owner)->epoch_cache);
}

static CONTROL_STATEMENT(current_log_epoch,
                         .base.sql = "SELECT pgcursus_internal.current_log_epoch()",
                         .is_read_only = true);

static void on_epoch_read(struct table_cache *cache, const PGresult *rows) {
  struct broker_process *broker = container_of(cache, struct broker_process, epoch_cache);
  if (rows == NULL || db_get_int4(rows, 0, 0) == broker->log_epoch) return;
  broker->log_epoch = db_get_int4(rows, 0, 0);
  append_set_log_epoch(broker->parts.append, broker->log_epoch);
  topics_forget_all(broker->parts.topics);
  tail_cache_clear(broker->parts.cache);
  wake_signal_log(broker->parts.wake, 0);
}

static const struct notification_handler notification_handlers[] = {
    {"topic ", on_topic}, /* a trailing space: arguments follow */
    {"log ", on_log},          {"trimmed ", on_trimmed},
    {"group ", on_group},      {"brokers", on_brokers},
    {"users", on_users},       {"acls", on_acls},
    {"quotas", on_quotas},     {"metrics_subscriptions", on_metrics_subscriptions},
    {"staged", on_outbox},     {"connectors", on_connectors},
    {"listener", on_listener}, {"unreplicated ", on_unreplicated},
    {"epoch", on_epoch},       {NULL, NULL},
};

static bool on_foreign_append(void *owner, const struct partition_end *end) {
  return read_pool_wake(((struct broker_process *)owner)->reads, end);
}

static void on_notify(void *owner, const char *kind, const char *payload) {
  struct broker_process *broker = owner;
  broker->health.is_idle = false;
  if (strcmp(kind, NOTIFY_APPEND) == 0) notifier_receive(broker->parts.notifier, payload);
  if (strcmp(kind, NOTIFY_CONTROL) != 0) return;
  notification_dispatch(notification_handlers, broker, payload);
  front_ends_notify(&broker->front_ends, payload);
  status_notify(broker->status, payload);
}

/* A lost connection may mean a failover, in which records written with acks=0 or 1 can be lost and
 * their offsets reused. The cache is cleared on every loss, so that it holds no records of the old
 * primary once the last connection to that server is gone. */
static void on_connection_loss(void *owner) {
  tail_cache_clear(((struct broker_process *)owner)->parts.cache);
}

static void on_listen_change(void *owner, bool listening) {
  struct broker_process *broker = owner;
  tail_cache_set_listening(broker->parts.cache, listening);
  topics_set_listening(broker->parts.topics, listening);
  heartbeats_set_listening(broker->parts.heartbeats, listening);
  users_set_listening(broker->parts.users, listening);
  acls_set_listening(broker->parts.acls, listening);
  quotas_set_listening(broker->parts.quotas, listening);
  table_cache_set_listening(&broker->parts.metrics_subscriptions->table, listening);
  table_cache_set_listening(&broker->epoch_cache, listening);
  if (!listening) return;
  if (broker->parts.standbys) standbys_connect(broker->parts.standbys);
  /* Notifications may have been missed while not listening. */
  connector_runner_wake(broker->connectors);
  configured_groups_note_topic(broker->configured_groups, slice_of(NULL, 0));
  wake_signal_log(broker->parts.wake, 0);
  front_ends_notify(&broker->front_ends, "group "); /* no name: all groups */
}

/* If authentication is required, clients must complete it within the handshake timeout. */
static void limit_logins(struct broker_process *broker) {
  if (broker->listener == NULL) return;
  int64_t timeout_ms =
      users_must_log_in(broker->parts.users) ? broker->parts.config->handshake_timeout_ms : 0;
  listener_set_login_timeout(broker->listener, timeout_ms);
}

static void on_users_change(void *owner) {
  struct broker_process *broker = owner;
  limit_logins(broker);
  /* The first call comes from users_open(). */
  if (broker->parts.heartbeats) heartbeats_note_catalog_change(broker->parts.heartbeats);
  front_ends_check_users(&broker->front_ends);
  status_check_users(broker->status);
}

static void on_acls_change(void *owner) {
  struct broker_process *broker = owner;
  heartbeats_note_catalog_change(broker->parts.heartbeats);
  front_ends_check_users(&broker->front_ends);
  status_check_users(broker->status);
}

static bool may_read(void *owner, const struct identity *identity, const struct topic *topic) {
  return access_may_read(&((struct broker_process *)owner)->parts, identity, topic);
}

/* ------------------------------------------------------------------ being replaced */

/* Ends readiness, and closes each client's connection when its requests have finished. */
static void stop_serving(struct broker_process *broker) {
  if (broker->is_serving_stopped) return;
  broker->is_serving_stopped = true;
  status_set_stopping(broker->status);
  broker_registry_leave(broker->parts.broker_registry);
  heartbeats_stop(broker->parts.heartbeats);
  listener_stop(broker->listener);
  front_ends_drain(&broker->front_ends);
}

/* A failover or a restore can undo an upgrade. */
static void on_replaced_tick(struct ev_loop *loop, ev_timer *timer, int events) {
  struct broker_process *broker = timer->data;
  (void)loop;
  (void)events;
  report_write_repeats(false);
  front_ends_drain(&broker->front_ends);
  if (broker->draining || !db_health_is_ready(&broker->health)) return;
  report_event(REPORT_ERROR, "the schema has this broker's version again; exiting to be restarted",
               NULL);
  broker->needs_restart = true;
  broker_drain(broker);
}

/* The process stays, because a supervisor would only restart it without end. */
static void on_schema_upgraded(void *owner, const char *reason) {
  struct broker_process *broker = owner;
  if (broker->is_serving_stopped) return;
  report_event(REPORT_WARN, "the schema was upgraded, so this broker no longer serves", "reason",
               reason, NULL);
  stop_serving(broker);
  db_pool_drop_kept_sessions(broker->database.pool, reason);
  ev_timer_stop(broker->parts.loop, &broker->timer);
  ev_timer_init(&broker->timer, on_replaced_tick, REPLACED_POLL_SECONDS, REPLACED_POLL_SECONDS);
  ev_timer_start(broker->parts.loop, &broker->timer);
}

bool broker_needs_restart(const struct broker_process *broker) {
  return broker->needs_restart;
}

/* ------------------------------------------------------------------ opening */

static bool obtain_descriptors(const struct config *config) {
  descriptors_raise_limit();
  return descriptors_check(config->max_database_connections + OWN_DESCRIPTORS);
}

/* Reserves descriptors for HTTP and PostgreSQL, and returns the limit for clients. */
static unsigned share_descriptors(struct broker_process *broker) {
  const struct config *config = broker->parts.config;
  unsigned reserved =
      config->max_database_connections + status_count_descriptors(config) + OTHER_DESCRIPTORS;
  if (*config->remote_storage_url) reserved += REMOTE_STORAGE_DESCRIPTORS;
  if (broker->parts.standbys) reserved += standbys_session_count(broker->parts.standbys);
  unsigned max = config->max_client_connections;
  unsigned limit = descriptors_for_clients(reserved, max);
  status_set_connections_max(broker->status, limit && limit < max ? limit : max);
  return limit;
}

static bool open_ports(struct broker_process *broker) {
  const struct config *config = broker->parts.config;
  char *reason = NULL;
  if (!obtain_descriptors(config)) return false;
  unsigned descriptor_limit = share_descriptors(broker);
  const struct listener_options listener_options = {
      .max_connections = config->max_client_connections,
      .max_connections_per_address = config->max_connections_per_address,
      .descriptor_limit = descriptor_limit,
      .write_timeout_ms = config->write_timeout_ms,
      .budget = broker->parts.budget,
      .proxy_timeout_ms = config->handshake_timeout_ms,
      .on_accept = sniff_accept,
      .on_reject = sniff_explain_rejection,
      .context = &broker->front_ends.sniff,
  };
  broker->listener = listener_open(broker->parts.loop, &listener_options);
  if (!endpoints_open(&broker->endpoints, config, broker->listener, broker->database.incarnation))
    return false;
  broker->parts.endpoints = broker->endpoints.items;
  bool opened = status_open_ports(broker->status, &reason);
  if (reason) report_event(REPORT_ERROR, "cannot start", "reason", reason, NULL);
  free(reason);
  return opened;
}

static void open_control(struct broker_process *broker) {
  const struct config *config = broker->parts.config;
  broker->parts.control = control_open(&(struct control_options){
      .database = &broker->database,
      .connections = {[CONTROL_SERIALIZABLE] = config->control_connections,
                      [CONTROL_READ_COMMITTED] = config->transaction_connections,
                      [CONTROL_SNAPSHOT] = config->stream_connections},
      .lock_timeout_ms = config->append_lock_timeout_ms,
  });
  audit_open(broker->parts.loop, broker->parts.control);
  broker->parts.stats = stats_open(broker->parts.control, config->metrics_max_series);
  broker->parts.topics = topics_create(
      &(struct topics_options){.loop = broker->parts.loop, .control = broker->parts.control});
  const struct users_options users_options = {.loop = broker->parts.loop,
                                              .control = broker->parts.control,
                                              .workers = broker->login_workers,
                                              .is_enabled = config->enable_sasl,
                                              .mapping_rules = config->ssl_principal_mapping_rules,
                                              .on_change = on_users_change,
                                              .owner = broker};
  broker->parts.users = users_open(&users_options);
  limit_logins(broker);
  users_set_configured(broker->parts.users, &config->sasl_users);
  users_read_table(broker->parts.users);
  const struct acls_options acls_options = {.loop = broker->parts.loop,
                                            .control = broker->parts.control,
                                            .are_required = !config->allow_everyone_if_no_acl_found,
                                            .on_change = on_acls_change,
                                            .owner = broker};
  broker->parts.acls = acls_open(&acls_options);
  acls_read(broker->parts.acls);
  broker->parts.quotas = quotas_open(broker->parts.loop, broker->parts.control);
  quotas_set_default_request_rate(broker->parts.quotas, config->max_requests_per_second);
  quotas_read(broker->parts.quotas);
  broker->parts.metrics_subscriptions =
      metrics_subscriptions_open(broker->parts.loop, broker->parts.control);
  broker->parts.telemetry = telemetry_open();
  broker_limits_store(&broker->limits, broker->parts.loop, broker->parts.control, config,
                      broker->parts.broker_id);
  broker->epoch_cache = (struct table_cache){.loop = broker->parts.loop,
                                             .control = broker->parts.control,
                                             .statement = &current_log_epoch,
                                             .on_read = on_epoch_read};
  const struct listen_options listen_options = {
      .database = &broker->database,
      .on_notify = on_notify,
      .on_change = on_listen_change,
      .owner = broker,
  };
  broker->listen = listen_open(&listen_options);
}

static void open_broker_registry(struct broker_process *broker) {
  const struct broker_registry_options options = {
      .database = &broker->database,
      .broker_id = broker->parts.broker_id,
      .endpoints = broker->parts.endpoints,
      .remote_storage_url = remote_storage_url(broker->parts.remote),
      .listener = &broker->listener,
      .sessions = broker->parts.config->max_database_connections,
  };
  broker->parts.broker_registry = broker_registry_open(&options);
}

static bool has_listeners(void *owner) {
  return broker_registry_has_others(((struct broker_process *)owner)->parts.broker_registry);
}

static void open_log(struct broker_process *broker) {
  const struct config *config = broker->parts.config;
  broker->parts.cache = tail_cache_create(config->tail_cache_bytes);
  tail_cache_set_listening(broker->parts.cache, false);
  broker->health.on_schema_upgraded = on_schema_upgraded;
  broker->health.on_loss = on_connection_loss;
  broker->health.owner = broker;
  broker->parts.wake = wake_create();
  const struct notifier_options notifier_options = {
      .database = &broker->database,
      .wake = broker->parts.wake,
      .has_listeners = has_listeners,
      .on_end = on_foreign_append,
      .owner = broker,
  };
  broker->parts.notifier = notifier_open(&notifier_options);
  broker->watermarks = watermarks_open(&broker->database, broker->parts.notifier);
  const struct append_options append_options = {
      .database = &broker->database,
      .cache = broker->parts.cache,
      .notifier = broker->parts.notifier,
      .watermarks = broker->watermarks,
      .topics = broker->parts.topics,
      .connections = config->append_connections,
      .lock_wait_connections = APPEND_LOCK_WAIT_CONNECTIONS,
      .batch_max_bytes = config->append_batch_max_bytes,
      .batch_max_items = APPEND_BATCH_MAX_REQUESTS,
      .min_insync_replicas = (int)config->min_insync_replicas,
      .lock_timeout_ms = config->append_lock_timeout_ms,
  };
  broker->parts.append = append_open(&append_options);
  const struct outbox_options outbox_options = {
      .database = &broker->database,
      .notifier = broker->parts.notifier,
      .interval_ms = config->outbox_poll_interval_ms,
  };
  broker->outbox = outbox_open(&outbox_options);
  const struct read_options read_options = {
      .database = &broker->database,
      .budget = broker->parts.budget,
      .cache = broker->parts.cache,
      .blocks = remote_storage_blocks(broker->parts.remote),
      .wake = broker->parts.wake,
      .workers = broker->parts.workers,
      .standbys = broker->parts.standbys,
      .connections = config->read_connections,
      .poll_interval_ms = config->wait_poll_interval_ms,
  };
  broker->reads = read_pool_open(&read_options);
  fetcher_register_metrics();
  broker->following = (struct fetcher_services){.loop = broker->parts.loop,
                                                .reads = broker->reads,
                                                .topics = broker->parts.topics,
                                                .wake = broker->parts.wake,
                                                .budget = broker->parts.budget,
                                                .may_read = may_read,
                                                .owner = broker};
  broker->parts.fetcher = &broker->following;
}

static void open_buckets(struct broker_process *broker) {
  broker->parts.bucket_changes = bucket_changes_open(&broker->database, broker->parts.notifier);
  broker->parts.bucket_lookups = bucket_lookups_open(&broker->database);
  broker->parts.bucket_watch = bucket_watch_open(broker->parts.loop, broker->parts.control);
}

static void on_housekeeping_step(const PGresult *rows) {
  transaction_report_abort(rows);
  connector_runner_report_overdue(rows);
}

static void open_housekeeping(struct broker_process *broker) {
  const struct housekeeping_options options = {
      .database = &broker->database,
      .config = broker->parts.config,
      .on_committed = on_housekeeping_step,
  };
  broker->housekeeping = housekeeping_open(&options);
}

static void open_groups(struct broker_process *broker) {
  const struct config *config = broker->parts.config;
  broker->parts.offset_commits = offset_commits_open(&broker->database);
  broker->parts.repeated_commits = repeated_commits_create();
  broker->parts.offset_lookups = offset_lookups_open(&broker->database);
  const struct heartbeats_options heartbeats_options = {
      .database = &broker->database,
      .session_timeout_ms = config->consumer_session_timeout_ms,
  };
  broker->parts.heartbeats = heartbeats_open(&heartbeats_options);
  broker->parts.group_topics = group_topics_create();
  broker->configured_groups = configured_groups_open(broker->database.loop, broker->parts.control,
                                                     &config->static_consumer_groups);
}

static bool open_workers(struct broker_process *broker) {
  /* After a failover all connections reconnect at once, and each may block on an unresponsive
   * host. */
  const struct config *config = broker->parts.config;
  struct database *database = &broker->database;
  unsigned busy = 2 * (config->append_connections + 1) + APPEND_LOCK_WAIT_CONNECTIONS +
                  config->read_connections + config->control_connections;
  unsigned sessions = config->max_database_connections;
  database->connect_workers = worker_pool_start(
      broker->parts.loop, sessions < CONNECT_THREADS_MAX ? sessions : CONNECT_THREADS_MAX);
  database->bulk_workers = worker_pool_start(broker->parts.loop, busy < sessions ? busy : sessions);
  broker->parts.workers = worker_pool_start(broker->parts.loop, config->worker_threads);
  broker->login_workers = worker_pool_start(broker->parts.loop, LOGIN_THREADS);
  broker->parts.schema_workers = worker_pool_start(broker->parts.loop, SCHEMA_THREADS);
  if (config->read_from_standbys) broker->parts.standbys = standby_read_open(database, config);
  if (database->connect_workers && database->bulk_workers && broker->parts.workers &&
      broker->login_workers && broker->parts.schema_workers &&
      (broker->parts.standbys || !config->read_from_standbys)) {
    return true;
  }
  report_event(REPORT_ERROR, "cannot start", "reason", "could not start a thread", NULL);
  return false;
}

static bool open_oauth(struct broker_process *broker) {
  if (!*broker->parts.config->sasl_oauthbearer_jwks_endpoint_url) return true;
  broker->parts.oauth = oauth_open(broker->parts.loop, broker->login_workers, broker->parts.config);
  if (broker->parts.oauth) return true;
  report_event(REPORT_ERROR, "cannot start", "reason", "could not start the OAuth key set's thread",
               NULL);
  return false;
}

static void on_period(struct ev_loop *loop, ev_timer *timer, int events) {
  const struct broker_process *broker = timer->data;
  (void)loop;
  (void)events;
  report_write_repeats(false);
  heap_end_period(broker->parts.budget->peak);
  broker->parts.budget->peak = broker->parts.budget->used;
}

/* Reports readiness once PostgreSQL is connected and the initial state is loaded. */
static void on_startup_tick(struct ev_loop *loop, ev_timer *timer, int events) {
  struct broker_process *broker = timer->data;
  (void)events;
  if (broker->draining) return;
  bool is_ready = db_health_is_ready(&broker->health) && users_are_read(broker->parts.users) &&
                  acls_are_read(broker->parts.acls) && broker->limits.is_settled &&
                  broker_registry_is_settled(broker->parts.broker_registry) &&
                  configured_groups_are_settled(broker->configured_groups) &&
                  stats_are_settled(broker->parts.stats);
  if (!is_ready) {
    status_report_wait(broker->status);
    return;
  }
  if (users_must_log_in(broker->parts.users)) security_warn_unencrypted(broker->parts.endpoints);
  status_report_ready(broker->status);
  ev_timer_stop(loop, timer);
  ev_timer_init(timer, on_period, PERIOD_SECONDS, PERIOD_SECONDS);
  ev_timer_start(loop, timer);
}

static bool can_open_ports(const struct config *config) {
  char *reason = endpoints_check(config);
  if (reason == NULL) reason = status_check_ports(config);
  if (reason == NULL) return true;
  report_event(REPORT_ERROR, "cannot start", "reason", reason, NULL);
  free(reason);
  return false;
}

static bool can_open_remote_storage(struct ev_loop *loop, const struct config *config) {
  struct remote_storage *remote = remote_storage_open(loop, config);
  if (remote == NULL) return false;
  remote_storage_stop(remote);
  remote_storage_free(remote);
  return true;
}

bool broker_can_open(struct ev_loop *loop, const struct config *config) {
  return obtain_descriptors(config) && can_open_remote_storage(loop, config) &&
         can_open_ports(config);
}

struct broker_process *broker_open(struct ev_loop *loop, struct config *config) {
  heap_set_up();
  struct broker_process *broker = memory_allocate_zeroed(1, sizeof *broker);
  broker->parts.loop = loop;
  broker->parts.health = &broker->health;
  broker->parts.config = config;
  broker->conninfo = memory_copy_text(config->database);
  broker->database = (struct database){.loop = loop,
                                       .conninfo = broker->conninfo,
                                       .application_name = broker->application_name,
                                       .health = &broker->health,
                                       .connect_timeout_ms = config->database_connect_timeout_ms,
                                       .statement_timeout_ms = config->client_request_timeout_ms};
  random_bytes((uint8_t *)&broker->database.incarnation, sizeof broker->database.incarnation);
  broker->parts.budget = &broker->memory;
  broker->memory.limit = config->request_memory_bytes;
  broker->memory.overdraft = config->max_request_memory_bytes;
  broker->database.primary = primary_create(&broker->database);
  const struct status_options status_options = {.parts = &broker->parts,
                                                .health = &broker->health,
                                                .listener = &broker->listener,
                                                .housekeeping = &broker->housekeeping};
  broker->status = status_open(&status_options);
  broker->parts.api_relay = status_api_relay(broker->status);
  deferred_measure_iterations(loop);
  broker->parts.remote = remote_storage_open(loop, config);
  if (!broker->parts.remote || !open_workers(broker) || !open_oauth(broker) ||
      !open_ports(broker)) {
    broker_close(broker);
    return NULL;
  }
  broker->parts.broker_id = status_choose_id(broker->status);
  snprintf(broker->application_name, sizeof broker->application_name, "pgcursus %s",
           broker->parts.broker_id);
  broker->database.pool = db_pool_open(&broker->database, config->max_database_connections,
                                       config->database_idle_timeout_ms);
  open_control(broker);
  open_broker_registry(broker);
  open_log(broker);
  open_groups(broker);
  open_buckets(broker);
  open_housekeeping(broker);
  remote_storage_start(broker->parts.remote, broker->parts.control, broker->parts.budget,
                       broker->parts.broker_id);
  broker->connectors = connector_runner_open(&broker->database, broker->parts.broker_id);
  front_ends_open(&broker->front_ends, broker_protocols, &broker->parts);
  ev_timer_init(&broker->timer, on_startup_tick, 0.01, 0.01);
  broker->timer.data = broker;
  ev_timer_start(loop, &broker->timer);
  return broker;
}

/* ------------------------------------------------------------------ reload and shutdown */

void broker_reload(struct broker_process *broker) {
  char *error = NULL;
  struct config *config = config_reload(broker->parts.config, &error);
  if (config == NULL) {
    report_event(REPORT_ERROR, "invalid configuration; keeping the current one", "reason", error,
                 NULL);
    free(error);
    return;
  }
  status_report_config(config);
  config_replace(broker->parts.config, config);
  broker->parts.config = config;
  front_ends_set_config(&broker->front_ends, config);
  housekeeping_set_config(broker->housekeeping, config);
  endpoints_reload(&broker->endpoints, config);
  listener_close_revoked(broker->listener);
  status_reload_tls(broker->status);
  users_set_configured(broker->parts.users, &config->sasl_users);
  users_read_table(broker->parts.users);
  report_event(REPORT_INFO, "configuration reloaded", NULL);
}

static void on_drain_tick(struct ev_loop *loop, ev_timer *timer, int events) {
  struct broker_process *broker = timer->data;
  (void)events;
  front_ends_drain(&broker->front_ends); /* a request may have begun to wait meanwhile */
  bool overdue = clock_monotonic_us() > broker->drain_deadline_us;
  bool is_done = broker_registry_has_left(broker->parts.broker_registry) &&
                 front_ends_are_idle(&broker->front_ends) && status_is_idle(broker->status) &&
                 audit_drain();
  if (!is_done && !overdue) return;
  broker->is_drained = is_done;
  if (!is_done) {
    audit_drain(); /* logs the events that have only been counted */
    report_event(REPORT_WARN, "drain timeout expired with requests still in progress", NULL);
  }
  ev_timer_stop(loop, timer);
  ev_break(loop, EVBREAK_ALL);
}

void broker_drain(struct broker_process *broker) {
  if (broker->draining) return;
  report_event(REPORT_INFO, "stopping", NULL);
  broker->draining = true;
  broker->drain_deadline_us = clock_monotonic_us() + broker->parts.config->drain_timeout_ms * 1000;
  cancellation_set_process_deadline(clock_monotonic_us() + COMPUTATION_GRACE_US);
  stop_serving(broker);
  status_set_exiting(broker->status);
  ev_timer_init(&broker->drain_timer, on_drain_tick, 0., DRAIN_POLL_SECONDS);
  /* ev_break() lets the iteration finish, and no request may begin after the last tick. The
   * timers of cancelled waits also expire before the next tick would restart them. */
  ev_set_priority(&broker->drain_timer, EV_MINPRI);
  broker->drain_timer.data = broker;
  ev_timer_start(broker->parts.loop, &broker->drain_timer);
}

bool broker_is_drained(const struct broker_process *broker) {
  return broker->is_drained;
}

static void check_reservations(const struct broker_process *broker) {
  bool are_returned = reservations_check_returned();
  assert(are_returned);
  assert(broker->memory.used == 0);
  assert(broker->memory.accounts == 0); /* one for each client connection */
}

/* Closes the components in dependency order, starting with the client listener, so that none has
 * callers left when it closes. */
void broker_close(struct broker_process *broker) {
  broker->health.stopping = true;
  if (broker->database.pool) db_pool_stop(broker->database.pool);
  ev_timer_stop(broker->parts.loop, &broker->timer);
  ev_timer_stop(broker->parts.loop, &broker->drain_timer);
  if (broker->listener) listener_close(broker->listener);
  if (broker->parts.users) users_stop(broker->parts.users);
  if (broker->parts.acls) acls_stop(broker->parts.acls);
  if (broker->parts.quotas) quotas_stop(broker->parts.quotas);
  if (broker->parts.metrics_subscriptions)
    table_cache_stop(&broker->parts.metrics_subscriptions->table);
  if (broker->epoch_cache.loop) table_cache_stop(&broker->epoch_cache);
  broker_limits_stop(&broker->limits);
  if (broker->configured_groups) configured_groups_stop(broker->configured_groups);
  /* First, because a large result may start a job of another pool. */
  standbys_stop(broker->parts.standbys);
  if (broker->database.bulk_workers) worker_pool_stop(broker->database.bulk_workers);
  remote_storage_stop(broker->parts.remote);
  oauth_stop(broker->parts.oauth);
  if (broker->login_workers) worker_pool_stop(broker->login_workers);
  if (broker->parts.schema_workers) worker_pool_stop(broker->parts.schema_workers);
  if (broker->parts.workers) worker_pool_stop(broker->parts.workers);
  /* Connecting threads read data owned by the components below. */
  if (broker->database.connect_workers) worker_pool_stop(broker->database.connect_workers);
  if (broker->parts.append) append_close(broker->parts.append);
  if (broker->parts.bucket_changes) bucket_changes_close(broker->parts.bucket_changes);
  if (broker->parts.bucket_lookups) db_lookups_close(broker->parts.bucket_lookups);
  if (broker->parts.offset_commits) offset_commits_close(broker->parts.offset_commits);
  if (broker->parts.offset_lookups) db_lookups_close(broker->parts.offset_lookups);
  if (broker->outbox) outbox_close(broker->outbox);
  if (broker->watermarks) watermarks_close(broker->watermarks);
  if (broker->parts.notifier) notifier_close(broker->parts.notifier);
  if (broker->parts.broker_registry) broker_registry_close(broker->parts.broker_registry);
  if (broker->reads) read_pool_close(broker->reads);
  if (broker->housekeeping) housekeeping_close(broker->housekeeping);
  if (broker->listen) listen_close(broker->listen);
  if (broker->connectors) connector_runner_close(broker->connectors);
  if (broker->parts.heartbeats) heartbeats_close(broker->parts.heartbeats);
  stats_stop(broker->parts.stats);
  if (broker->parts.control) control_close(broker->parts.control);
  broker_limits_release(&broker->limits);
  audit_close();
  bucket_watch_close(broker->parts.bucket_watch);
  repeated_commits_free(broker->parts.repeated_commits);
  stats_close(broker->parts.stats);
  status_close(broker->status);
  if (broker->database.pool) db_pool_close(broker->database.pool);
  standbys_free(broker->parts.standbys);
  primary_free(broker->database.primary);
  oauth_close(broker->parts.oauth);
  users_close(broker->parts.users);
  acls_close(broker->parts.acls);
  quotas_close(broker->parts.quotas);
  telemetry_close(broker->parts.telemetry);
  metrics_subscriptions_close(broker->parts.metrics_subscriptions);
  configured_groups_free(broker->configured_groups);
  group_topics_free(broker->parts.group_topics);
  topics_free(broker->parts.topics);
  wake_free(broker->parts.wake);
  tail_cache_free(broker->parts.cache);
  front_ends_close(&broker->front_ends);
  remote_storage_free(broker->parts.remote);
  check_reservations(broker);
  endpoints_free(&broker->endpoints);
  config_free(broker->parts.config);
  free(broker->conninfo);
  free(broker);
}
