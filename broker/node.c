/* Wires the components together. They know each other only through the pointers passed here. */
#include "node.h"

#include <ev.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/acls.h"
#include "auth/group_topics.h"
#include "auth/quotas.h"
#include "auth/users.h"
#include "base/clock.h"
#include "base/deferred.h"
#include "base/heap.h"
#include "base/memory.h"
#include "base/password_hash.h"
#include "base/report.h"
#include "base/worker.h"
#include "cluster/housekeeping.h"
#include "cluster/nodes.h"
#include "cluster/stats.h"
#include "coordinator/commit_batch.h"
#include "coordinator/configured_groups.h"
#include "coordinator/heartbeats.h"
#include "coordinator/offset_lookups.h"
#include "db/control.h"
#include "db/database.h"
#include "db/health.h"
#include "db/listen.h"
#include "db/primary.h"
#include "descriptors.h"
#include "http/http.h"
#include "kv/read.h"
#include "kv/watch.h"
#include "kv/write.h"
#include "log/append/append.h"
#include "log/append/outbox_relay.h"
#include "log/notify.h"
#include "log/read/fetcher.h"
#include "log/read/read.h"
#include "log/read/tail_cache.h"
#include "log/wake.h"
#include "log/watermarks.h"
#include "net/budget.h"
#include "net/listener.h"
#include "net/tls.h"
#include "security.h"
#include "server/access.h"
#include "status.h"
#include "topic/topics.h"

#define CONNECT_THREADS_MAX 32u
/* Connections whose number is fixed: LISTEN, NOTIFY, broker registration, three for groups, two for
 * key-value buckets, housekeeping, the outbox, high watermarks and the probe for a new primary. */
#define FIXED_CONNECTIONS 12u
/* Separate pools, so that failed logins delay only logins and large schemas only schemas. */
#define LOGIN_THREADS 1u
#define SCHEMA_THREADS 1u
#define DRAIN_POLL_SECONDS 0.01
#define PERIOD_SECONDS 5.0
/* Descriptors other than client, HTTP and PostgreSQL sockets: event loop and thread internals,
 * files, and extra sockets for parallel connection attempts. */
#define OTHER_DESCRIPTORS 64u

struct node {
  union { /* first */
    struct services parts;
    struct services; /* node->topics and the like */
  };
  char *conninfo; /* a copy that survives reloads */
  struct database database;
  struct worker_pool *login_workers;
  struct memory_budget memory;
  struct db_health health;
  struct configured_groups *configured_groups;
  struct read_pool *reads;
  struct fetcher_services following;
  struct listen *listen;
  struct housekeeping *housekeeping;
  struct outbox *outbox;
  struct watermarks *watermarks;
  struct tls_server *tls; /* NULL: plain sockets */
  struct listener *listener;
  struct status *status;
  struct front_ends front_ends;
  char application_name[400];
  bool draining;
  int64_t drain_deadline_us;
  ev_timer drain_timer;
  ev_timer timer; /* polls for readiness, then runs periodic tasks */
};

/* ------------------------------------------------------------------ notifications */

static void node_on_topic(void *owner, const char *name) {
  struct node *node = owner;
  int64_t log_id = topics_forget(node->topics, slice_text(name));
  configured_groups_note_topic(node->configured_groups, slice_text(name));
  if (log_id) wake_signal_log(node->wake, log_id);
}

/* LOG: the log no longer belongs to a topic. */
static void node_on_log(void *owner, const char *log_id) {
  wake_signal_log(((struct node *)owner)->wake, strtoll(log_id, NULL, 10));
}

/* LOG PARTITION OFFSET: records below the offset were removed. */
static void node_on_trimmed(void *owner, const char *text) {
  long long log_id, offset;
  int partition;
  if (sscanf(text, "%lld %d %lld", &log_id, &partition, &offset) != 3) return;
  tail_cache_trim(((struct node *)owner)->cache, log_id, partition, offset);
}

static void node_on_group(void *owner, const char *name) {
  heartbeats_forget_group(((struct node *)owner)->heartbeats, slice_text(name));
}

static void node_on_nodes(void *owner, const char *rest) {
  (void)rest;
  nodes_refresh(((struct node *)owner)->nodes);
}

static void node_on_users(void *owner, const char *rest) {
  (void)rest;
  users_read_table(((struct node *)owner)->users);
}

static void node_on_acls(void *owner, const char *rest) {
  (void)rest;
  acls_read(((struct node *)owner)->acls);
}

static void node_on_quotas(void *owner, const char *rest) {
  (void)rest;
  quotas_read(((struct node *)owner)->quotas);
}

static void node_on_staged(void *owner, const char *rest) {
  (void)rest;
  outbox_wake(((struct node *)owner)->outbox);
}

/* LOG PARTITION: the high watermark lags behind the log end offset. */
static void node_on_unreplicated(void *owner, const char *text) {
  long long log_id;
  int partition;
  if (sscanf(text, "%lld %d", &log_id, &partition) != 2) return;
  watermarks_advance(((struct node *)owner)->watermarks, log_id, partition);
}

/* EPOCH: a new log epoch has begun, which changes the leader epoch of every partition. */
static void node_on_epoch(void *owner, const char *epoch) {
  struct node *node = owner;
  append_set_log_epoch(node->append, (int32_t)strtol(epoch, NULL, 10));
  topics_forget_all(node->topics);
  tail_cache_clear(node->cache);
  wake_signal_log(node->wake, 0);
}

static const struct notification_handler node_news[] = {
    {"topic ", node_on_topic}, /* a trailing space: arguments follow */
    {"log ", node_on_log},
    {"trimmed ", node_on_trimmed},
    {"group ", node_on_group},
    {"nodes", node_on_nodes},
    {"users", node_on_users},
    {"acls", node_on_acls},
    {"quotas", node_on_quotas},
    {"staged", node_on_staged},
    {"unreplicated ", node_on_unreplicated},
    {"epoch ", node_on_epoch},
    {NULL, NULL},
};

static void node_on_notify(void *owner, const char *kind, const char *payload) {
  struct node *node = owner;
  if (strcmp(kind, NOTIFY_APPEND) == 0) notifier_receive(node->notifier, payload);
  if (strcmp(kind, NOTIFY_CONTROL) != 0) return;
  notification_dispatch(node_news, node, payload);
  front_ends_notify(&node->front_ends, payload);
}

/* A lost connection may mean a failover, in which cached records written with acks=0 or 1 are lost
 * and their offsets reused. The cache is cleared on every loss, so no data from the old primary
 * survives the last old connection. */
static void node_on_connection_loss(void *owner) {
  tail_cache_clear(((struct node *)owner)->cache);
}

static void node_on_listen_change(void *owner, bool listening) {
  struct node *node = owner;
  tail_cache_set_listening(node->cache, listening);
  topics_set_listening(node->topics, listening);
  heartbeats_set_listening(node->heartbeats, listening);
  users_set_listening(node->users, listening);
  acls_set_listening(node->acls, listening);
  quotas_set_listening(node->quotas, listening);
  if (!listening) return;
  /* Notifications may have been missed while not listening. */
  configured_groups_note_topic(node->configured_groups, slice_of(NULL, 0));
  wake_signal_log(node->wake, 0);
}

/* If authentication is required, clients must complete it within the handshake timeout. */
static void limit_logins(struct node *node) {
  if (node->listener == NULL) return;
  int64_t timeout_ms = users_must_log_in(node->users) ? node->config->handshake_timeout_ms : 0;
  listener_set_login_timeout(node->listener, timeout_ms);
}

static void node_on_users_change(void *owner) {
  struct node *node = owner;
  limit_logins(node);
  front_ends_check_users(&node->front_ends);
}

static void node_on_acls_change(void *owner) {
  front_ends_check_users(&((struct node *)owner)->front_ends);
}

static bool node_may_read(void *owner, const char *principal, const char *peer,
                          const struct topic *topic) {
  return access_may_read(&((struct node *)owner)->parts, principal, peer, topic);
}

/* ------------------------------------------------------------------ opening */

/* The total number of PostgreSQL connections. */
static unsigned count_connections(const struct config *config) {
  return 2 * config->append_connections + config->append_lock_wait_connections +
         config->read_connections + config->control_connections + config->transaction_connections +
         config->stream_connections + FIXED_CONNECTIONS;
}

/* Reserves descriptors for HTTP and PostgreSQL, and returns the limit for clients. */
static unsigned share_descriptors(struct node *node) {
  const struct config *config = node->config;
  unsigned reserved = count_connections(config) + 2 * HTTP_CONNECTIONS_MAX + OTHER_DESCRIPTORS;
  unsigned max = config->max_client_connections;
  descriptors_raise_limit();
  unsigned limit = descriptors_for_clients(reserved, max);
  status_set_connections_max(node->status, limit && limit < max ? limit : max);
  return limit;
}

static bool open_ports(struct node *node) {
  const struct config *config = node->config;
  char *reason = NULL;
  const struct listener_options listener_options = {
      .host = config->listen.host ? config->listen.host : "",
      .port = config->listen.port,
      .max_connections = config->max_client_connections,
      .max_connections_per_address = config->max_connections_per_address,
      .descriptor_limit = share_descriptors(node),
      .write_timeout_ms = config->write_timeout_ms,
      .budget = node->budget,
      .tls = node->tls,
      .on_accept = sniff_accept,
      .context = &node->front_ends.sniff,
  };
  node->listener = listener_open(node->loop, &listener_options, &reason);
  bool opened = node->listener && status_open_ports(node->status, &reason);
  if (reason) report_event(REPORT_ERROR, "cannot start", "reason", reason, NULL);
  free(reason);
  return opened;
}

static void open_control(struct node *node) {
  const struct config *config = node->config;
  node->control = control_open(&(struct control_options){
      .database = &node->database,
      .connections = {[CONTROL_SERIALIZABLE] = config->control_connections,
                      [CONTROL_READ_COMMITTED] = config->transaction_connections,
                      [CONTROL_SNAPSHOT] = config->stream_connections},
      .lock_timeout_ms = config->append_lock_timeout_ms,
  });
  node->stats = stats_open(node->control, config->metrics_max_series);
  node->topics =
      topics_create(&(struct topics_options){.loop = node->loop, .control = node->control});
  const struct users_options users_options = {.loop = node->loop,
                                              .control = node->control,
                                              .workers = node->login_workers,
                                              .is_enabled = config->enable_sasl,
                                              .on_change = node_on_users_change,
                                              .owner = node};
  node->users = users_open(&users_options);
  limit_logins(node);
  users_set_configured(node->users, &config->sasl_users);
  users_read_table(node->users);
  const struct acls_options acls_options = {.loop = node->loop,
                                            .control = node->control,
                                            .on_change = node_on_acls_change,
                                            .owner = node};
  node->acls = acls_open(&acls_options);
  acls_read(node->acls);
  node->quotas = quotas_open(node->loop, node->control);
  quotas_read(node->quotas);
  const struct listen_options listen_options = {
      .database = &node->database,
      .on_notify = node_on_notify,
      .on_change = node_on_listen_change,
      .owner = node,
  };
  node->listen = listen_open(&listen_options);
}

static void open_nodes(struct node *node) {
  const struct nodes_options options = {
      .database = &node->database,
      .node_id = node->node_id,
      .address = node->advertised,
      .sessions = count_connections(node->config),
  };
  node->nodes = nodes_open(&options);
}

static bool node_has_listeners(void *owner) {
  return nodes_has_others(((struct node *)owner)->nodes);
}

static void open_log(struct node *node) {
  const struct config *config = node->config;
  node->cache = tail_cache_create(config->tail_cache_bytes);
  tail_cache_set_listening(node->cache, false);
  node->health.on_loss = node_on_connection_loss;
  node->health.owner = node;
  node->wake = wake_create();
  const struct notifier_options notifier_options = {
      .database = &node->database,
      .wake = node->wake,
      .has_listeners = node_has_listeners,
      .owner = node,
  };
  node->notifier = notifier_open(&notifier_options);
  node->watermarks = watermarks_open(&node->database, node->notifier);
  const struct append_options append_options = {
      .database = &node->database,
      .cache = node->cache,
      .notifier = node->notifier,
      .watermarks = node->watermarks,
      .topics = node->topics,
      .connections = config->append_connections,
      .lock_wait_connections = config->append_lock_wait_connections,
      .batch_max_bytes = config->append_batch_max_bytes,
      .batch_max_items = config->append_batch_max_requests,
      .min_insync_replicas = (int)config->min_insync_replicas,
      .lock_timeout_ms = config->append_lock_timeout_ms,
  };
  node->append = append_open(&append_options);
  const struct outbox_options outbox_options = {
      .database = &node->database,
      .notifier = node->notifier,
      .interval_ms = config->outbox_poll_interval_ms,
  };
  node->outbox = outbox_open(&outbox_options);
  const struct read_options read_options = {
      .database = &node->database,
      .cache = node->cache,
      .wake = node->wake,
      .connections = config->read_connections,
      .poll_interval_ms = config->wait_poll_interval_ms,
  };
  node->reads = read_pool_open(&read_options);
  node->following = (struct fetcher_services){.loop = node->loop,
                                              .reads = node->reads,
                                              .topics = node->topics,
                                              .wake = node->wake,
                                              .budget = node->budget,
                                              .may_read = node_may_read,
                                              .owner = node};
  node->fetcher = &node->following;
}

static void open_buckets(struct node *node) {
  node->bucket_changes = bucket_changes_open(&node->database, node->notifier);
  node->bucket_lookups = bucket_lookups_open(&node->database);
  node->bucket_watch = bucket_watch_open(node->loop, node->control);
}

static void open_housekeeping(struct node *node) {
  const struct housekeeping_options options = {
      .database = &node->database,
      .config = node->config,
      .tasks = housekeeping_tasks,
      .task_count = housekeeping_task_count,
  };
  node->housekeeping = housekeeping_open(&options);
}

static void open_groups(struct node *node) {
  const struct config *config = node->config;
  node->offset_commits = offset_commits_open(&node->database);
  node->offset_lookups = offset_lookups_open(&node->database);
  const struct heartbeats_options heartbeats_options = {
      .database = &node->database,
      .session_timeout_ms = config->consumer_session_timeout_ms,
  };
  node->heartbeats = heartbeats_open(&heartbeats_options);
  node->group_topics = group_topics_create();
  node->configured_groups =
      configured_groups_open(node->database.loop, node->control, &config->static_consumer_groups);
}

static bool open_workers(struct node *node) {
  /* After a failover all connections reconnect at once, and each may block on an unresponsive
   * host. */
  const struct config *config = node->config;
  struct database *database = &node->database;
  unsigned busy = 2 * config->append_connections + config->append_lock_wait_connections +
                  config->read_connections + config->control_connections;
  unsigned sessions = count_connections(config);
  database->connect_workers = worker_pool_start(
      node->loop, sessions < CONNECT_THREADS_MAX ? sessions : CONNECT_THREADS_MAX);
  database->bulk_workers = worker_pool_start(node->loop, busy);
  node->workers = worker_pool_start(node->loop, config->worker_threads);
  node->login_workers = worker_pool_start(node->loop, LOGIN_THREADS);
  node->schema_workers = worker_pool_start(node->loop, SCHEMA_THREADS);
  if (database->connect_workers && database->bulk_workers && node->workers && node->login_workers &&
      node->schema_workers) {
    return true;
  }
  report_event(REPORT_ERROR, "cannot start", "reason", "a thread cannot be started", NULL);
  return false;
}

static void node_on_period(struct ev_loop *loop, ev_timer *timer, int events) {
  const struct node *node = timer->data;
  (void)loop;
  (void)events;
  report_write_repeats(false);
  heap_end_period(node->budget->peak);
  node->budget->peak = node->budget->used;
}

/* Reports readiness once PostgreSQL is connected and the initial state is loaded. */
static void node_on_startup_tick(struct ev_loop *loop, ev_timer *timer, int events) {
  struct node *node = timer->data;
  (void)events;
  if (node->draining) return;
  bool is_ready = db_health_is_ready(&node->health) && users_are_read(node->users) &&
                  acls_are_read(node->acls) && nodes_is_settled(node->nodes) &&
                  configured_groups_are_settled(node->configured_groups);
  if (!is_ready) {
    status_report_wait(node->status);
    return;
  }
  if (users_must_log_in(node->users)) security_warn_unencrypted(node->config, node->listener);
  status_report_ready(node->status);
  ev_timer_stop(loop, timer);
  ev_timer_init(timer, node_on_period, PERIOD_SECONDS, PERIOD_SECONDS);
  ev_timer_start(loop, timer);
}

struct node *node_open(struct ev_loop *loop, struct config *config) {
  heap_set_up();
  struct node *node = memory_allocate_zeroed(1, sizeof *node);
  node->loop = loop;
  node->config = config;
  node->conninfo = memory_copy_text(config->database);
  node->database = (struct database){.loop = loop,
                                     .conninfo = node->conninfo,
                                     .application_name = node->application_name,
                                     .health = &node->health,
                                     .connect_timeout_ms = config->database_connect_timeout_ms,
                                     .retry_max_ms = config->database_retry_max_ms,
                                     .statement_timeout_ms = config->client_request_timeout_ms};
  random_bytes((uint8_t *)&node->database.incarnation, sizeof node->database.incarnation);
  node->budget = &node->memory;
  node->memory.limit = config->request_memory_bytes;
  node->database.primary = primary_create(&node->database);
  const struct status_options status_options = {.parts = &node->parts,
                                                .health = &node->health,
                                                .listener = &node->listener,
                                                .housekeeping = &node->housekeeping};
  node->status = status_open(&status_options);
  deferred_measure_iterations(loop);
  if (!open_workers(node) || !security_open_tls(config, &node->tls) || !open_ports(node)) {
    node_close(node);
    return NULL;
  }
  status_choose_names(node->status, &node->parts);
  snprintf(node->application_name, sizeof node->application_name, "pgcursus %s", node->node_id);
  open_control(node);
  open_nodes(node);
  open_log(node);
  open_groups(node);
  open_buckets(node);
  open_housekeeping(node);
  front_ends_open(&node->front_ends, node_protocols, &node->parts);
  ev_timer_init(&node->timer, node_on_startup_tick, 0.01, 0.01);
  node->timer.data = node;
  ev_timer_start(loop, &node->timer);
  return node;
}

/* ------------------------------------------------------------------ reload and shutdown */

void node_reload(struct node *node) {
  char *error = NULL;
  struct config *config = config_reload(node->config, &error);
  if (config == NULL) {
    report_event(REPORT_ERROR, "invalid configuration; keeping the current one", "reason", error,
                 NULL);
    free(error);
    return;
  }
  status_report_config(config);
  config_replace(node->config, config);
  node->config = config;
  front_ends_set_config(&node->front_ends, config);
  housekeeping_set_config(node->housekeeping, config);
  security_reload_tls(config, node->tls);
  users_set_configured(node->users, &config->sasl_users);
  users_read_table(node->users);
  report_event(REPORT_INFO, "configuration reloaded", NULL);
}

static void node_on_drain_tick(struct ev_loop *loop, ev_timer *timer, int events) {
  struct node *node = timer->data;
  (void)events;
  bool overdue = clock_monotonic_us() > node->drain_deadline_us;
  bool is_done = nodes_has_left(node->nodes) && front_ends_are_idle(&node->front_ends) &&
                 status_is_idle(node->status);
  if (!is_done && !overdue) return;
  if (overdue)
    report_event(REPORT_WARN, "drain timeout expired with requests still in progress", NULL);
  ev_timer_stop(loop, timer);
  ev_break(loop, EVBREAK_ALL);
}

void node_drain(struct node *node) {
  if (node->draining) return;
  report_event(REPORT_INFO, "stopping", NULL);
  node->draining = true;
  status_set_stopping(node->status);
  node->drain_deadline_us = clock_monotonic_us() + node->config->drain_timeout_ms * 1000;
  nodes_leave(node->nodes);
  listener_stop(node->listener);
  front_ends_drain(&node->front_ends);
  ev_timer_init(&node->drain_timer, node_on_drain_tick, 0., DRAIN_POLL_SECONDS);
  node->drain_timer.data = node;
  ev_timer_start(node->loop, &node->drain_timer);
}

/* Closes from the clients inwards, so that no component has callers left when it closes. */
void node_close(struct node *node) {
  node->health.stopping = true;
  ev_timer_stop(node->loop, &node->timer);
  ev_timer_stop(node->loop, &node->drain_timer);
  if (node->listener) listener_close(node->listener);
  tls_server_close(node->tls);
  if (node->users) users_stop(node->users);
  if (node->acls) acls_stop(node->acls);
  if (node->quotas) quotas_stop(node->quotas);
  if (node->configured_groups) configured_groups_stop(node->configured_groups);
  if (node->login_workers) worker_pool_stop(node->login_workers);
  if (node->schema_workers) worker_pool_stop(node->schema_workers);
  if (node->workers) worker_pool_stop(node->workers);
  if (node->database.bulk_workers) worker_pool_stop(node->database.bulk_workers);
  /* Connecting threads read data owned by the components below. */
  if (node->database.connect_workers) worker_pool_stop(node->database.connect_workers);
  if (node->append) append_close(node->append);
  if (node->bucket_changes) bucket_changes_close(node->bucket_changes);
  if (node->bucket_lookups) bucket_lookups_close(node->bucket_lookups);
  if (node->offset_commits) offset_commits_close(node->offset_commits);
  if (node->offset_lookups) offset_lookups_close(node->offset_lookups);
  if (node->outbox) outbox_close(node->outbox);
  if (node->watermarks) watermarks_close(node->watermarks);
  if (node->notifier) notifier_close(node->notifier);
  if (node->nodes) nodes_close(node->nodes);
  if (node->reads) read_pool_close(node->reads);
  if (node->housekeeping) housekeeping_close(node->housekeeping);
  if (node->listen) listen_close(node->listen);
  if (node->heartbeats) heartbeats_close(node->heartbeats);
  if (node->control) control_close(node->control);
  bucket_watch_close(node->bucket_watch);
  stats_close(node->stats);
  status_close(node->status);
  primary_free(node->database.primary);
  users_close(node->users);
  acls_close(node->acls);
  quotas_close(node->quotas);
  configured_groups_free(node->configured_groups);
  group_topics_free(node->group_topics);
  topics_free(node->topics);
  wake_free(node->wake);
  tail_cache_free(node->cache);
  front_ends_close(&node->front_ends);
  config_free(node->config);
  free(node->conninfo);
  free(node);
}
