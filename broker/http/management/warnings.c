/* A table of conditions. All of them use cached state; none queries PostgreSQL. */
#include "http/management/warnings.h"

#include <math.h>
#include <stdarg.h>
#include <stdio.h>

#include "auth/users.h"
#include "base/arena.h"
#include "base/buffer.h"
#include "base/clock.h"
#include "base/metrics.h"
#include "base/text_json.h"
#include "cluster/broker_registry.h"
#include "cluster/stats.h"
#include "config/config.h"
#include "db/health.h"
#include "http/management/management_private.h"
#include "log/append/append.h"
#include "net/budget.h"
#include "net/endpoint.h"
#include "net/listener.h"

#define DAY_SECONDS 86400.0
#define MAX_DETAIL 400
#define MAX_NAMED_OBJECTS 5u

struct situation {
  const struct management *management;
  const struct services *parts;
  const struct stats_results *stats; /* NULL: not available */
  struct buffer detail;              /* replaces {} in the message */
  size_t object_count;               /* see find_another() */
};

static void find(struct situation *situation, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static void find(struct situation *situation, const char *format, ...) {
  char detail[MAX_DETAIL];
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(detail, sizeof detail, format, arguments);
  va_end(arguments);
  buffer_append_text(&situation->detail, detail);
}

/* Adds an object to the list in the detail. Those beyond MAX_NAMED_OBJECTS are only counted. */
static void find_another(struct situation *situation, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static void find_another(struct situation *situation, const char *format, ...) {
  if (situation->object_count++ >= MAX_NAMED_OBJECTS) return;
  if (situation->detail.length) buffer_append_text(&situation->detail, ", ");
  char object[MAX_DETAIL];
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(object, sizeof object, format, arguments);
  va_end(arguments);
  buffer_append_text(&situation->detail, object);
}

static bool database_is_unavailable(struct situation *at) {
  const struct db_health *health = at->management->options.health;
  find(at, "%s", db_health_text(health));
  return !db_health_is_ready(health);
}

static bool storage_is(struct situation *at, enum storage_state state) {
  if (at->stats) find(at, "%s", at->stats->storage.summary);
  return at->stats && at->stats->storage.state == state;
}

static bool disk_is_full(struct situation *at) {
  return storage_is(at, STORAGE_DISK_FULL);
}

static bool storage_is_over_limit(struct situation *at) {
  return storage_is(at, STORAGE_OVER_LIMIT);
}

static bool storage_is_near_limit(struct situation *at) {
  return storage_is(at, STORAGE_NEAR_LIMIT);
}

static bool storage_limits_differ(struct situation *at) {
  if (at->stats == NULL) return false;
  long long own = at->parts->config->max_storage_bytes, shared = at->stats->storage.limit_bytes;
  find(at, "%lld on this broker, but %lld", own, shared);
  return own != shared;
}

static bool standby_is_missing(struct situation *at) {
  return append_waits_for_standby(at->parts->append);
}

static bool broker_is_down(struct situation *at) {
  struct arena arena = {0};
  struct registration_list registrations =
      broker_registry_list(at->parts->broker_registry, NULL, &arena);
  for (size_t i = 0; i < registrations.count; i++) {
    const struct broker_registration *broker = &registrations.entries[i];
    if (!broker->is_alive) find_another(at, "%s (%s)", broker->id, broker->address);
  }
  arena_release(&arena);
  return at->object_count > 0;
}

static bool outbox_is_delayed(struct situation *at) {
  double seconds = metrics_sum("pgcursus_outbox_delay_seconds");
  find(at, "%.0f", seconds);
  return seconds > 60;
}

/* Lists the groups and topics whose oldest unconsumed record is at least `seconds` old: either
 * those without an active consumer or the others, so that no group is reported twice. An active
 * consumer without a committed offset may well be at the end, so that partition does not count. */
static bool find_waiting_groups(struct situation *at, double seconds, bool is_unattended) {
  double longest = 0;
  for (size_t i = 0; at->stats && i < at->stats->group_count; i++) {
    const struct stats_group *row = &at->stats->groups[i], *next = row + 1;
    if (row->is_unattended == is_unattended && (is_unattended || !row->is_lag_uncertain))
      longest = fmax(longest, row->waits_seconds);
    if (i + 1 < at->stats->group_count && strcmp(row->group, next->group) == 0 &&
        strcmp(row->topic, next->topic) == 0) {
      continue;
    }
    if (longest >= seconds)
      find_another(at, "%s on topic %s (%.0f minutes)", row->group, row->topic, longest / 60);
    longest = 0;
  }
  return at->object_count > 0;
}

static bool group_is_behind(struct situation *at) {
  return find_waiting_groups(at, 600, false);
}

static bool group_is_unattended(struct situation *at) {
  return find_waiting_groups(at, 120, true);
}

static bool queue_has_dead_letters(struct situation *at) {
  for (size_t i = 0; at->stats && i < at->stats->dead_letter_queue_count; i++) {
    const struct stats_dead_letters *queue = &at->stats->dead_letters[i];
    find_another(at, "%s (%lld%s)", queue->group, (long long)queue->count,
                 queue->has_more ? "+" : "");
  }
  return at->object_count > 0;
}

static bool remote_stores_differ(struct situation *at) {
  if (at->stats == NULL || at->stats->remote.broker_stores == NULL) return false;
  find(at, "%s", at->stats->remote.broker_stores);
  return true;
}

static bool remote_store_is_foreign(struct situation *at) {
  if (at->stats == NULL || at->stats->remote.foreign_reason == NULL) return false;
  find(at, "%s", at->stats->remote.foreign_reason);
  return true;
}

static bool uploads_lag(struct situation *at) {
  for (size_t i = 0; at->stats && i < at->stats->topic_count; i++) {
    const struct stats_topic *topic = &at->stats->topics[i];
    if (topic->upload_lag_seconds < 600) continue;
    find_another(at, "%s (%.0f minutes, %.1f MiB)", topic->topic, topic->upload_lag_seconds / 60,
                 (double)topic->upload_lag_bytes / (1 << 20));
  }
  return at->object_count > 0;
}

static bool offloading_is_held(struct situation *at) {
  if (at->stats == NULL || at->stats->remote.holder == NULL) return false;
  find(at, "%s holds back the offloading of topic %s", at->stats->remote.holder,
       at->stats->remote.held_topic);
  return true;
}

static bool connections_run_out(struct situation *at) {
  double open = listener_connection_count(*at->management->options.listener);
  double max = metrics_sum("pgcursus_connections_max");
  find(at, "%.0f of %.0f", open, max);
  return open > 0.9 * max;
}

static bool db_connections_run_out(struct situation *at) {
  if (at->stats == NULL) return false;
  const struct stats_server *server = &at->stats->server;
  find(at, "%d of %d", server->connections, server->connections_maximum);
  return server->connections > 0.9 * server->connections_maximum;
}

static bool db_connections_lack_headroom(struct situation *at) {
  if (at->stats == NULL) return false;
  const struct broker_registry *registry = at->parts->broker_registry;
  int maximum = at->stats->server.connections_maximum;
  find(at, "%u of PostgreSQL's %d", broker_registry_max_sessions(registry), maximum);
  return broker_registry_lacks_headroom(registry, maximum);
}

static bool standby_lags(struct situation *at) {
  if (at->stats) find(at, "%.0f", at->stats->server.standby_delay_seconds);
  return at->stats && at->stats->server.standby_delay_seconds > 30;
}

static bool slot_retains_wal(struct situation *at) {
  if (at->stats) find(at, "%.1f GiB", (double)at->stats->server.slot_bytes / (1 << 30));
  return at->stats && at->stats->server.slot_bytes > 5LL << 30;
}

static bool memory_is_short(struct situation *at) {
  return at->parts->budget->is_short;
}

static bool notification_queue_fills(struct situation *at) {
  double share = metrics_sum("pgcursus_notification_queue_usage");
  find(at, "%.0f %%", share * 100);
  return share > 0.5;
}

/* NAN without TLS. */
static double certificate_days_left(void) {
  double expiry = metrics_sum("pgcursus_tls_certificate_expiry_timestamp_seconds");
  return (expiry - (double)clock_wall_us() / 1e6) / DAY_SECONDS;
}

static bool certificate_has_expired(struct situation *at) {
  (void)at;
  return certificate_days_left() <= 0;
}

static bool certificate_expires(struct situation *at) {
  double days = certificate_days_left();
  find(at, "%.0f", days);
  return days > 0 && days < 14;
}

static bool credentials_are_unencrypted(struct situation *at) {
  if (!users_must_log_in(at->parts->users)) return false;
  for (const struct endpoint *each = at->parts->endpoints; each; each = each->next) {
    if (!each->acceptor.is_local && !each->tls && !each->allows_anonymous)
      find_another(at, "%s", each->name);
  }
  return at->object_count > 0;
}

static bool advertises_loopback(struct situation *at) {
  static const char *const prefixes[] = {"localhost:", "127.", "[::1]:"};
  for (const struct endpoint *each = at->parts->endpoints; each; each = each->next) {
    for (size_t i = 0; !each->acceptor.is_local && i < sizeof prefixes / sizeof *prefixes; i++) {
      if (strncmp(each->advertised, prefixes[i], strlen(prefixes[i])) == 0)
        find_another(at, "%s (%s)", each->name, each->advertised);
    }
  }
  return at->object_count > 0;
}

static bool storage_is_unlimited(struct situation *at) {
  return at->stats && at->stats->storage.limit_bytes == 0;
}

static bool broker_is_alone(struct situation *at) {
  return !broker_registry_has_others(at->parts->broker_registry);
}

/* {} is replaced by the condition's detail. */
static const struct {
  const char *name; /* stable; its comment "Check NAME" goes into docs/reference/checks.md */
  bool (*holds)(struct situation *at);
  enum severity severity;
  const char *message, *advice;
} rows[] = {
    /* Check postgresql_unavailable (error): The broker cannot reach PostgreSQL. */
    {"postgresql_unavailable", database_is_unavailable, SEVERITY_ERROR,
     "PostgreSQL cannot be reached: {}.",
     "Clients receive retriable errors, and the broker reconnects automatically. Check that the "
     "server is running and accepts this broker's connections."},
    /* Check disk_full (error): A write has found PostgreSQL's disk full. */
    {"disk_full", disk_is_full, SEVERITY_ERROR, "Storage: {}.",
     "Writes fail, including those of applications. Enlarge the volume, or delete topics or "
     "records unless PostgreSQL is read-only. Deleting writes WAL, so first lower max_wal_size "
     "below the free space of the WAL's volume."},
    /* Check storage_over_limit (error): Publishes are rejected, because `max_storage_bytes` is
     * exceeded. */
    {"storage_over_limit", storage_is_over_limit, SEVERITY_ERROR, "Storage: {}.",
     "Delete topics, records, buckets or objects, shorten retention or a queue's history, or raise "
     "max_storage_bytes. Publishing resumes automatically."},
    /* Check waiting_for_standby (error): Publishes are waiting for a synchronous standby. */
    {"waiting_for_standby", standby_is_missing, SEVERITY_ERROR,
     "Publishes with acks=all are waiting for a missing synchronous standby.",
     "Restore the standby, or remove it from synchronous_standby_names at the cost of durability."},
    /* Check outbox_delayed (error): Records of `publish()` have waited for a minute. */
    {"outbox_delayed", outbox_is_delayed, SEVERITY_ERROR,
     "Records from publish() have been waiting in the outbox for {} seconds.",
     "A session may be holding the partition lock. See the Diagnostics page."},
    /* Check certificate_expired (error): A listener's certificate has expired. */
    {"certificate_expired", certificate_has_expired, SEVERITY_ERROR,
     "The TLS certificate has expired.", "Replace the certificate and send SIGHUP to the brokers."},
    /* Check remote_storage_differs (error): The brokers differ in `remote_storage_url`, or one
     * lacks it although there are tiered topics. */
    {"remote_storage_differs", remote_stores_differ, SEVERITY_ERROR,
     "The brokers need the same remote_storage_url, but {}.",
     "A broker without the database's store cannot serve offloaded records. Set remote_storage_url "
     "and restart it."},
    /* Check storage_near_limit (warning): 80% of `max_storage_bytes` is in use. */
    {"storage_near_limit", storage_is_near_limit, SEVERITY_WARNING, "Storage: {}.",
     "Publishes are rejected at the limit. Shorten retention, or raise max_storage_bytes."},
    /* Check storage_limits_differ (warning): The brokers differ in `max_storage_bytes`. */
    {"storage_limits_differ", storage_limits_differ, SEVERITY_WARNING,
     "max_storage_bytes is {} applies to the cluster.",
     "The lowest value of the running brokers is chosen whenever a broker starts. Give all brokers "
     "the same value and restart them."},
    /* Check remote_storage_foreign (warning): A broker's store belongs to another copy of the
     * database, or lacks the newest objects. */
    {"remote_storage_foreign", remote_store_is_foreign, SEVERITY_WARNING,
     "Remote storage is only read, because {}.",
     "Such a broker uploads, offloads and deletes nothing, which is correct in a clone. Otherwise "
     "check "
     "remote_storage_url and remote_storage_endpoint, and that the bucket is complete. If this "
     "database replaces the store's owner, stop the other copy and "
     "call pgcursus.claim_remote_storage()."},
    /* Check upload_lag (warning): A segment that is due for upload is ten minutes old. */
    {"upload_lag", uploads_lag, SEVERITY_WARNING, "Topics whose uploads are behind: {}.",
     "Their records stay in PostgreSQL until they are uploaded. Check the brokers' logs for errors "
     "of the store, and pgcursus txn list for an open transaction."},
    /* Check offloading_held (warning): A group or queue has kept uploaded records in PostgreSQL for
     * ten minutes beyond the local limits. */
    {"offloading_held", offloading_is_held, SEVERITY_WARNING, "Group {}.",
     "Work queues, consume() and sink connectors read only from PostgreSQL, so their unprocessed "
     "records stay there. Start or add workers, or delete the group if it is abandoned."},
    /* Check dead_letters (warning): A queue has dead letters that are neither retried nor
     * discarded. */
    {"dead_letters", queue_has_dead_letters, SEVERITY_WARNING, "Queues with dead letters: {}.",
     "Fix the cause and retry them, or discard them."},
    /* Check no_consumers (warning): Records have waited for two minutes for a group that has no
     * member and makes no progress. */
    {"no_consumers", group_is_unattended, SEVERITY_WARNING,
     "Groups with waiting records and no active consumer: {}.",
     "Start the consumers or workers, resume a paused queue, or delete an abandoned group."},
    /* Check group_lag (warning): An active group's committed offsets are ten minutes behind. */
    {"group_lag", group_is_behind, SEVERITY_WARNING, "Lagging groups: {}.",
     "Check that their consumers are running. Add consumers, up to one per partition, or speed "
     "them "
     "up."},
    /* Check broker_down (warning): A broker has stopped without a clean shutdown. */
    {"broker_down", broker_is_down, SEVERITY_WARNING,
     "Brokers that stopped without a clean shutdown: {}.",
     "The other brokers continue to serve clients. Check the logs. A stopped broker is removed "
     "from the list "
     "after an hour."},
    /* Check client_connections (warning): Over 90% of this broker's client connections are in
     * use. */
    {"client_connections", connections_run_out, SEVERITY_WARNING,
     "This broker has {} client connections.",
     "Look for a client that leaks connections, raise max_client_connections, or add a broker."},
    /* Check postgresql_connections (warning): Over 90% of PostgreSQL's connections are in use. */
    {"postgresql_connections", db_connections_run_out, SEVERITY_WARNING,
     "PostgreSQL has {} connections.",
     "At the limit, new connections are rejected, including psql. Raise max_connections, or reduce "
     "the pools of brokers and applications."},
    /* Check connection_headroom (warning): The brokers may take 80% of `max_connections`. */
    {"connection_headroom", db_connections_lack_headroom, SEVERITY_WARNING,
     "Under load, the brokers may take {} connections.",
     "Raise max_connections, or lower max_database_connections on the brokers."},
    /* Check standby_lag (warning): A standby is over 30 seconds behind. */
    {"standby_lag", standby_lags, SEVERITY_WARNING, "A standby is {} seconds behind.",
     "A failover could lose that much data written without acks=all, or take that long to "
     "complete. Check the standby's disk, its network and its long queries."},
    /* Check slot_retains_wal (warning): A replication slot retains more than 5 GiB of WAL. */
    {"slot_retains_wal", slot_retains_wal, SEVERITY_WARNING,
     "A replication slot is retaining {} of WAL.",
     "An inactive slot can fill the disk. Find it in pg_replication_slots, and restart its "
     "consumer or drop it."},
    /* Check request_memory (warning): This broker has used up `request_memory_bytes`. */
    {"request_memory", memory_is_short, SEVERITY_WARNING,
     "In-flight requests have used up request_memory_bytes.",
     "Large requests are delayed; small ones continue. PostgreSQL may be slow, or clients may be "
     "sending bursts. If this persists, raise request_memory_bytes."},
    /* Check notification_queue (warning): PostgreSQL's notification queue is half full. */
    {"notification_queue", notification_queue_fills, SEVERITY_WARNING,
     "PostgreSQL's notification queue is {} full.",
     "A session that ran LISTEN is in a long transaction. Terminate it; the PostgreSQL log names "
     "it."},
    /* Check certificate_expiring (warning): A listener's certificate expires within 14 days. */
    {"certificate_expiring", certificate_expires, SEVERITY_WARNING,
     "The TLS certificate expires in {} days.",
     "Replace the certificate and send SIGHUP to the brokers."},
    /* Check unencrypted_credentials (notice): A listener on the network requires authentication
     * without TLS. */
    {"unencrypted_credentials", credentials_are_unencrypted, SEVERITY_NOTICE,
     "Listeners that accept passwords and tokens from the network without TLS: {}.",
     "Set use_tls, tls_cert_path and tls_key_path, unless a proxy encrypts the connections."},
    /* Check advertises_loopback (notice): A listener on the network advertises a loopback
     * address. */
    {"advertises_loopback", advertises_loopback, SEVERITY_NOTICE,
     "Listeners with an advertised address that other machines cannot reach: {}.",
     "If clients run on other machines, set advertise to an address that they can reach."},
    /* Check no_storage_limit (notice): `max_storage_bytes` is not set. */
    {"no_storage_limit", storage_is_unlimited, SEVERITY_NOTICE,
     "max_storage_bytes is not set, so topics can fill the disk of PostgreSQL.",
     "Set it on all brokers to two thirds of the disk space that pgcursus may use."},
    /* Check single_broker (notice): No other broker is running. */
    {"single_broker", broker_is_alone, SEVERITY_NOTICE,
     "There is only one broker, so clients wait whenever it restarts.",
     "Start a second broker with the same database."},
};

void warnings_append(const struct management *management, enum severity minimum,
                     struct buffer *out) {
  static const char *const severities[] = {
      [SEVERITY_NOTICE] = "notice", [SEVERITY_WARNING] = "warning", [SEVERITY_ERROR] = "error"};
  const struct services *parts = &management->api.front_end.services;
  struct situation at = {
      .management = management, .parts = parts, .stats = stats_vital(parts->stats, INT64_MAX)};
  const char *separator = "";
  for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
    buffer_cut(&at.detail, 0);
    at.object_count = 0;
    if (rows[i].severity < minimum || !rows[i].holds(&at)) continue;
    const char *gap = strstr(rows[i].message, "{}");
    struct buffer text = {0};
    buffer_append(&text, rows[i].message,
                  gap ? (size_t)(gap - rows[i].message) : strlen(rows[i].message));
    if (at.object_count > MAX_NAMED_OBJECTS)
      buffer_append_format(&at.detail, " and %zu more", at.object_count - MAX_NAMED_OBJECTS);
    if (gap) {
      buffer_append_slice(&text, buffer_slice(&at.detail));
      buffer_append_text(&text, gap + 2);
    }
    buffer_append_format(out, "%s{\"check\":\"%s\",\"severity\":\"%s\",\"message\":", separator,
                         rows[i].name, severities[rows[i].severity]);
    text_append_json_string(out, buffer_slice(&text));
    buffer_append_text(out, ",\"advice\":");
    text_append_json_string(out, slice_text(rows[i].advice));
    buffer_append_u8(out, '}');
    buffer_release(&text);
    separator = ",";
  }
  buffer_release(&at.detail);
}
