/* Owns the connection that holds the registration lock (its session also serves db/listen.c), and
 * also uses it to terminate the backends of frozen brokers and to log the sessions that block an
 * object with an advisory lock. The cached broker list may be stale, so correctness must never
 * depend on it. */
#include "cluster/broker_registry.h"

#include <ev.h>
#include <json-c/json.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/arena.h"
#include "base/base64.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/version.h"
#include "db/control.h"
#include "db/database.h"
#include "db/health.h"
#include "net/endpoint.h"
#include "net/listener.h"

#define REFRESH_SECONDS 2.0   /* also in broker_stats() */
#define IDLE_REFRESH_TICKS 4u /* an idle broker uses only every fourth tick */
#define RESPONSE_TIMEOUT_MS 5000
#define TRUST_US 10000000 /* an older list is treated as unknown */
/* Warn when this percentage of PostgreSQL's connections is in use or permitted to the brokers, and
 * again once it has been below the second. */
#define WARN_CONNECTIONS_PERCENT 80
#define REARM_CONNECTIONS_PERCENT 70

/* The idle timeout deregisters a frozen or partitioned broker. Brokers register again after a
 * failover, so registration does not wait for a standby. */
static const char *const setup[] = {"SET statement_timeout = '5s'", "SET lock_timeout = '1s'",
                                    "SET idle_session_timeout = '10s'",
                                    "SET synchronous_commit = local", NULL};

/* The columns that STATEMENT_LIST has after those of registration_list_read(). */
enum {
  CONNECTIONS_COLUMN = 5,
  NUMBER_COLUMN,
  CLUSTER_COLUMN,
  LISTENER_COLUMN,
  IN_USE_COLUMN,
  COPIES_COLUMN
};

CONTROL_STATEMENT(
    broker_registry_query,
    .base.sql =
        "SELECT broker_id, coalesce(listeners ->> $1, address), started_at, last_seen, is_alive"
        " FROM pgcursus_internal.registered_brokers()",
    .base.types = {DB_TEXT}, .is_read_only = true);

enum {
  STATEMENT_REGISTER,
  STATEMENT_LIST,
  STATEMENT_LEAVE,
  STATEMENT_TERMINATE,
  STATEMENT_REPORT,
  STATEMENT_HOLDERS
};

enum { ACTIVITY_COUNT = 4 }; /* the numbers that report_broker_activity() takes */

static const struct db_statement statements[] = {
    [STATEMENT_REGISTER] = {"register_broker",
                            "SELECT pgcursus_internal.register_broker($1, $2, $3::jsonb, $4, $5)",
                            {DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8}},
    [STATEMENT_LIST] = {"registered_brokers",
                        "SELECT broker_id, l.value, started_at, last_seen, is_alive"
                        ", current_setting('max_connections')::int"
                        " - current_setting('superuser_reserved_connections')::int"
                        ", pgcursus_internal.broker_number(l.value, l.key, listeners)"
                        ", pgcursus_internal.cluster_id(), l.key"
                        ", (SELECT sum(numbackends)::int FROM pg_stat_database WHERE datid <> 0)"
                        ", (SELECT pgcursus_internal.report_durable_copies())"
                        " FROM pgcursus_internal.registered_brokers(), jsonb_each_text(listeners) l"
                        " ORDER BY broker_id COLLATE \"C\", l.value <> address, l.key",
                        {0}},
    [STATEMENT_LEAVE] = {"unregister_broker",
                         "SELECT pgcursus_internal.unregister_broker($1)",
                         {DB_TEXT}},
    /* Must run at most once per timer tick, because the SQL function counts its calls to measure
     * how long a session has been stalled. */
    [STATEMENT_TERMINATE] = {"terminate_stalled_sessions",
                             "SELECT pid::text, application_name, error FROM "
                             "pgcursus_internal.terminate_stalled_sessions()",
                             {0}},
    [STATEMENT_REPORT] =
        {"report_broker_activity",
         "SELECT pgcursus_internal.report_broker_activity($1, $2, $3::int, $4, $5, $6)",
         {DB_TEXT, DB_TEXT, DB_INT8, DB_INT8, DB_INT8, DB_INT8}},
    [STATEMENT_HOLDERS] = {"find_lock_holders",
                           "SELECT pid::text, role, application, address, objects, remedy"
                           " FROM pgcursus_internal.find_lock_holders(false)",
                           {0}},
};

struct broker_registry {
  struct db_batch batch;
  struct broker_registry_options options;
  struct db_connection *connection;
  struct db_parameter parameters[2 + ACTIVITY_COUNT];
  int64_t activity[ACTIVITY_COUNT];        /* at the last tick */
  union db_scalar scalars[ACTIVITY_COUNT]; /* of the parameters */
  char *listeners; /* this broker's advertised addresses by listener name, as a JSON object */
  struct db_call call;
  unsigned sent_statement; /* the statement in flight */
  bool is_dirty;           /* the list needs reloading */
  bool is_check_due;       /* for stalled sessions */
  bool is_search_due;      /* for lock holders */
  bool is_report_due;      /* `activity` is not stored yet */
  bool is_registered;
  bool leaving;
  bool has_failed;   /* a statement failed, for example on a full disk */
  bool is_duplicate; /* a duplicate broker id has been logged */
  ev_timer timer;
  unsigned ticks;
  /* One entry per broker and listener, ordered by broker, with its first listener first. */
  struct registration_list list;
  struct arena arena; /* of the list */
  int64_t read_at_us;
  int32_t *own_numbers; /* by position in options.endpoints */
  struct cluster_identity cluster;
  int32_t durable_copies;
  unsigned warned_count; /* the highest broker count warned about */
  bool has_warned_of_use;
};

/* ------------------------------------------------------------------ the list */

struct registration_list registration_list_read(const PGresult *rows, struct arena *arena) {
  struct registration_list list = {.count = (size_t)PQntuples(rows)};
  list.entries = arena_try_allocate(arena, array_bytes(list.count, sizeof *list.entries));
  if (list.entries == NULL) return (struct registration_list){0};
  for (int row = 0; row < (int)list.count; row++) {
    list.entries[row] = (struct broker_registration){
        .id = PQgetvalue(rows, row, 0),
        .address = PQgetvalue(rows, row, 1),
        .started_at = db_get_time(rows, row, 2),
        .last_seen = db_get_time(rows, row, 3),
        .is_alive = db_get_bool(rows, row, 4),
    };
  }
  return list;
}

static struct broker_registration registration_copy(struct broker_registration entry,
                                                    struct arena *arena) {
  entry.id = arena_copy_text(arena, slice_text(entry.id));
  entry.address = arena_copy_text(arena, slice_text(entry.address));
  entry.listener = arena_copy_text(arena, slice_text(entry.listener));
  return entry;
}

/* True if the entry at `index` is for the endpoint's listener or, for NULL, a broker's first. */
static bool entry_matches(const struct registration_list *list, size_t index,
                          const struct endpoint *endpoint) {
  const struct broker_registration *entry = &list->entries[index];
  if (endpoint) return strcmp(entry->listener, endpoint->name) == 0;
  return index == 0 || strcmp(entry->id, list->entries[index - 1].id) != 0;
}

struct registration_list broker_registry_list(const struct broker_registry *registry,
                                              const struct endpoint *endpoint,
                                              struct arena *arena) {
  const struct registration_list *all = &registry->list;
  struct registration_list list = {
      .entries = arena_try_allocate(arena, array_bytes(all->count, sizeof *list.entries))};
  if (list.entries == NULL) return list;
  for (size_t i = 0; i < all->count; i++) {
    if (!entry_matches(all, i, endpoint)) continue;
    list.entries[list.count++] = registration_copy(all->entries[i], arena);
  }
  return list;
}

bool broker_registry_is_settled(const struct broker_registry *registry) {
  return registry->own_numbers[0] != 0 || registry->is_duplicate || registry->has_failed;
}

int32_t broker_registry_own_number(const struct broker_registry *registry,
                                   const struct endpoint *endpoint) {
  const int32_t *number = registry->own_numbers;
  for (const struct endpoint *at = registry->options.endpoints; at != endpoint; at = at->next)
    number++;
  return *number;
}

const struct cluster_identity *broker_registry_cluster(const struct broker_registry *registry) {
  return &registry->cluster;
}

int32_t broker_registry_durable_copies(const struct broker_registry *registry) {
  return registry->durable_copies;
}

/* Stores the cluster id and its unpadded base64url form. */
static void note_cluster(struct broker_registry *registry, struct slice id) {
  struct cluster_identity *cluster = &registry->cluster;
  if (id.length != sizeof cluster->bytes) return;
  memcpy(cluster->bytes, id.data, id.length);
  base64_format_uuid(cluster->text, cluster->bytes);
}

bool broker_registry_has_others(const struct broker_registry *registry) {
  if (!registry->is_registered || clock_monotonic_us() - registry->read_at_us > TRUST_US)
    return true;
  for (size_t i = 0; i < registry->list.count; i++) {
    const struct broker_registration *entry = &registry->list.entries[i];
    if (entry->is_alive && strcmp(entry->id, registry->options.broker_id) != 0) return true;
  }
  return false;
}

bool broker_registry_is_first(const struct broker_registry *registry) {
  for (size_t i = 0; i < registry->list.count; i++) {
    const struct broker_registration *entry = &registry->list.entries[i];
    if (entry->is_alive) return strcmp(entry->id, registry->options.broker_id) == 0;
  }
  return false;
}

/* Exhausting max_connections would also lock out the operator's psql. This counts every client,
 * including applications and brokers that are not registered. */
static void warn_of_connection_use(struct broker_registry *registry, int in_use, int connections) {
  if (in_use * 100 < connections * REARM_CONNECTIONS_PERCENT) registry->has_warned_of_use = false;
  if (registry->has_warned_of_use || in_use * 100 < connections * WARN_CONNECTIONS_PERCENT) return;
  registry->has_warned_of_use = true;
  char counts[2][16];
  snprintf(counts[0], sizeof counts[0], "%d", in_use);
  snprintf(counts[1], sizeof counts[1], "%d", connections);
  report_event(REPORT_WARN,
               "most of PostgreSQL's connections are in use, so further clients may be rejected; "
               "raise max_connections, or lower max_database_connections",
               "in_use", counts[0], "connections", counts[1], NULL);
}

static unsigned count_live_brokers(const struct broker_registry *registry) {
  unsigned alive = 0;
  for (size_t i = 0; i < registry->list.count; i++) {
    alive += registry->list.entries[i].is_alive && entry_matches(&registry->list, i, NULL);
  }
  return alive;
}

unsigned broker_registry_max_sessions(const struct broker_registry *registry) {
  return count_live_brokers(registry) * registry->options.sessions;
}

bool broker_registry_lacks_headroom(const struct broker_registry *registry, int connections) {
  return broker_registry_max_sessions(registry) * 100ull >=
         (uint64_t)connections * WARN_CONNECTIONS_PERCENT;
}

static void warn_of_connection_limits(struct broker_registry *registry, int connections) {
  unsigned alive = count_live_brokers(registry), needed = broker_registry_max_sessions(registry);
  if (alive <= registry->warned_count || !broker_registry_lacks_headroom(registry, connections))
    return;
  registry->warned_count = alive;
  char counts[3][16];
  snprintf(counts[0], sizeof counts[0], "%u", alive);
  snprintf(counts[1], sizeof counts[1], "%u", needed);
  snprintf(counts[2], sizeof counts[2], "%d", connections);
  report_event(REPORT_WARN,
               "under load the brokers may take most of PostgreSQL's connections; "
               "raise max_connections, or lower max_database_connections",
               "brokers", counts[0], "sessions", counts[1], "connections", counts[2], NULL);
}

/* `own` is the first entry with this broker's id. If another broker holds that id, it may lack one
 * of the listeners, which then gets the number of the first. */
static void note_own_numbers(struct broker_registry *registry,
                             const struct broker_registration *own) {
  const struct broker_registration *end = registry->list.entries + registry->list.count;
  int32_t *number = registry->own_numbers;
  for (const struct endpoint *at = registry->options.endpoints; at; at = at->next, number++) {
    *number = own->number;
    for (const struct broker_registration *entry = own;
         entry < end && strcmp(entry->id, own->id) == 0; entry++) {
      if (strcmp(entry->listener, at->name) == 0) *number = entry->number;
    }
  }
}

static void take_list(struct broker_registry *registry, const PGresult *rows) {
  arena_release(&registry->arena);
  struct registration_list list = registration_list_read(rows, &registry->arena);
  for (int row = 0; row < (int)list.count; row++) {
    list.entries[row].number = db_get_int4(rows, row, NUMBER_COLUMN);
    list.entries[row].listener = PQgetvalue(rows, row, LISTENER_COLUMN);
    list.entries[row] = registration_copy(list.entries[row], &registry->arena);
    note_cluster(registry, db_get_bytes(rows, row, CLUSTER_COLUMN));
  }
  registry->list = list;
  registry->read_at_us = clock_monotonic_us();
  if (registry->list.count) {
    int connections = db_get_int4(rows, 0, CONNECTIONS_COLUMN);
    registry->durable_copies = db_get_int4(rows, 0, COPIES_COLUMN);
    warn_of_connection_limits(registry, connections);
    warn_of_connection_use(registry, db_get_int4(rows, 0, IN_USE_COLUMN), connections);
  }
  /* This broker's registration may have been removed while it appeared to be dead. */
  const struct broker_registration *own = placement_find(
      registry->list.entries, registry->list.count, slice_text(registry->options.broker_id));
  if (own) note_own_numbers(registry, own);
  if (own == NULL || !own->is_alive) registry->is_registered = false;
}

/* ------------------------------------------------------------------ the connection */

static int64_t counter_total(const char *name) {
  double total = metrics_sum(name);
  return isnan(total) ? 0 : (int64_t)total;
}

static void note_activity(struct broker_registry *registry) {
  const struct listener *listener = *registry->options.listener;
  const int64_t activity[ACTIVITY_COUNT] = {listener ? listener_connection_count(listener) : 0,
                                            counter_total("pgcursus_records_appended_total"),
                                            counter_total("pgcursus_records_delivered_total"),
                                            counter_total("pgcursus_bytes_delivered_total")};
  registry->is_report_due |= memcmp(activity, registry->activity, sizeof activity) != 0;
  memcpy(registry->activity, activity, sizeof activity);
}

static void broker_registry_send_statement(struct broker_registry *registry, unsigned statement) {
  registry->sent_statement = statement;
  registry->parameters[0] = db_bytes(slice_text(registry->options.broker_id));
  registry->parameters[1] = db_bytes(slice_text(registry->options.endpoints->advertised));
  registry->parameters[2] = db_bytes(slice_text(registry->listeners));
  const char *store = registry->options.remote_storage_url;
  registry->parameters[3] = store ? db_bytes(slice_text(store)) : db_null();
  registry->parameters[4] =
      db_int8(&registry->scalars[0], (int64_t)registry->options.database->incarnation);
  if (statement == STATEMENT_REPORT) {
    registry->parameters[1] = db_bytes(slice_text(version_text));
    for (unsigned i = 0; i < ACTIVITY_COUNT; i++)
      registry->parameters[2 + i] = db_int8(&registry->scalars[i], registry->activity[i]);
  }
  registry->call = (struct db_call){.statement = statement, .parameters = registry->parameters};
  db_connection_send(registry->connection, &registry->batch, &registry->call, 1);
}

static void broker_registry_proceed(struct broker_registry *registry) {
  if (!db_connection_is_free(registry->connection)) return;
  if (registry->leaving) {
    if (registry->is_registered) broker_registry_send_statement(registry, STATEMENT_LEAVE);
  } else if (registry->is_check_due) {
    registry->is_check_due = false;
    broker_registry_send_statement(registry, STATEMENT_TERMINATE);
  } else if (!registry->is_registered && registry->sent_statement != STATEMENT_REGISTER) {
    broker_registry_send_statement(registry, STATEMENT_REGISTER);
  } else if (registry->is_dirty) {
    registry->is_dirty = false;
    broker_registry_send_statement(registry, STATEMENT_LIST);
  } else if (registry->is_report_due && registry->is_registered &&
             !registry->options.database->health->is_read_only) {
    registry->is_report_due = false;
    broker_registry_send_statement(registry, STATEMENT_REPORT);
  } else if (registry->is_search_due) {
    registry->is_search_due = false;
    broker_registry_send_statement(registry, STATEMENT_HOLDERS);
  }
}

static void note_registration(struct broker_registry *registry, bool registered) {
  registry->is_registered = registered;
  registry->is_report_due = true;
  if (registered) registry->is_dirty = true; /* otherwise listing and registering would alternate */
  if (!registered && !registry->is_duplicate) {
    report_event(REPORT_ERROR, "broker id is already in use; set a unique --broker-id", "broker",
                 registry->options.broker_id, NULL);
  }
  registry->is_duplicate = !registered;
}

static void report_terminations(const PGresult *rows) {
  for (int row = 0; row < PQntuples(rows); row++) {
    bool has_failed = !db_is_null(rows, row, 2);
    report_event(has_failed ? REPORT_ERROR : REPORT_WARN,
                 has_failed ? "cannot terminate the session of a frozen or disconnected broker"
                            : "terminated the session of a frozen or disconnected broker",
                 "pid", PQgetvalue(rows, row, 0), "application", PQgetvalue(rows, row, 1), "reason",
                 has_failed ? PQgetvalue(rows, row, 2) : NULL, NULL);
  }
}

static void report_lock_holders(const PGresult *rows) {
  for (int row = 0; row < PQntuples(rows); row++) {
    const char *values[6];
    for (int i = 0; i < 6; i++)
      values[i] = db_is_null(rows, row, i) ? NULL : PQgetvalue(rows, row, i);
    report_event(REPORT_WARN, "a session that is not a broker's is blocking an object with a lock",
                 "pid", values[0], "role", values[1], "application", values[2], "address",
                 values[3], "objects", values[4], "remedy", values[5], NULL);
  }
}

static void broker_registry_on_result(struct db_batch *batch, unsigned call,
                                      const PGresult *result) {
  struct broker_registry *registry = container_of(batch, struct broker_registry, batch);
  (void)call;
  if (registry->sent_statement == STATEMENT_LIST) {
    take_list(registry, result);
  } else if (registry->sent_statement == STATEMENT_TERMINATE) {
    report_terminations(result);
  } else if (registry->sent_statement == STATEMENT_HOLDERS) {
    report_lock_holders(result);
  } else if (registry->sent_statement == STATEMENT_REGISTER && PQntuples(result) == 1) {
    /* NULL: a new broker has no node ID for Kafka's clients, so it waits for writes. */
    if (!db_is_null(result, 0, 0)) note_registration(registry, db_get_bool(result, 0, 0));
  }
}

static void broker_registry_on_done(struct db_batch *batch, enum db_outcome outcome,
                                    const struct db_failure *failure) {
  struct broker_registry *registry = container_of(batch, struct broker_registry, batch);
  if (registry->sent_statement == STATEMENT_LEAVE) registry->is_registered = false;
  if (outcome == DB_ROLLED_BACK) {
    registry->has_failed = true;
    registry->is_report_due |= registry->sent_statement == STATEMENT_REPORT;
    report_event(REPORT_WARN, "could not access the broker registry", "sqlstate", failure->sqlstate,
                 "reason", failure->message, NULL);
    if (registry->sent_statement != STATEMENT_TERMINATE) return; /* the next tick tries again */
  }
  broker_registry_proceed(registry);
}

static void broker_registry_on_tick(struct ev_loop *loop, ev_timer *timer, int events) {
  struct broker_registry *registry = timer->data;
  (void)loop;
  (void)events;
  bool is_idle = registry->is_registered && db_health_is_idle(registry->options.database->health);
  note_activity(registry);
  if (++registry->ticks % IDLE_REFRESH_TICKS != 0 && is_idle && !registry->is_report_due) return;
  if (db_connection_in_flight(registry->connection) == 0)
    registry->sent_statement = STATEMENT_LIST; /* allows a failed registration to be retried */
  registry->is_dirty = true;
  registry->is_check_due = true;
  registry->is_search_due = true;
  broker_registry_proceed(registry);
}

/* The lock ended with the old connection. */
static void broker_registry_on_state(struct db_connection *connection, void *owner, bool ready,
                                     const char *reason) {
  struct broker_registry *registry = owner;
  (void)connection;
  (void)reason;
  registry->is_registered = false;
  if (!ready) return;
  registry->sent_statement = STATEMENT_LIST;
  registry->is_dirty = true;
  broker_registry_proceed(registry);
}

/* ------------------------------------------------------------------ lifecycle */

struct broker_registry *broker_registry_open(const struct broker_registry_options *options) {
  struct broker_registry *registry = memory_allocate_zeroed(1, sizeof *registry);
  registry->options = *options;
  struct json_object *listeners = json_object_new_object();
  size_t count = 0;
  for (const struct endpoint *at = options->endpoints; at; at = at->next, count++) {
    json_object_object_add(listeners, at->name, json_object_new_string(at->advertised));
  }
  registry->listeners = memory_copy_text(json_object_to_json_string(listeners));
  json_object_put(listeners);
  registry->own_numbers = memory_allocate_zeroed(count, sizeof *registry->own_numbers);
  registry->sent_statement = STATEMENT_LIST;
  registry->batch.on_result = broker_registry_on_result;
  registry->batch.on_done = broker_registry_on_done;
  const struct db_connection_options connection_options = {
      .database = options->database,
      .workload = DB_WORKLOAD_PRESENCE,
      .setup = setup,
      .statements = statements,
      .statement_count = sizeof statements / sizeof *statements,
      .response_timeout_ms = RESPONSE_TIMEOUT_MS,
      .on_state = broker_registry_on_state,
      .owner = registry,
  };
  registry->connection = db_connection_open(&connection_options);
  ev_timer_init(&registry->timer, broker_registry_on_tick, REFRESH_SECONDS, REFRESH_SECONDS);
  registry->timer.data = registry;
  ev_timer_start(options->database->loop, &registry->timer);
  return registry;
}

void broker_registry_refresh(struct broker_registry *registry) {
  registry->is_dirty = true;
  broker_registry_proceed(registry);
}

void broker_registry_leave(struct broker_registry *registry) {
  registry->leaving = true;
  ev_timer_stop(registry->options.database->loop, &registry->timer);
  broker_registry_proceed(registry);
}

bool broker_registry_has_left(const struct broker_registry *registry) {
  return !registry->is_registered && db_connection_in_flight(registry->connection) == 0;
}

void broker_registry_close(struct broker_registry *registry) {
  ev_timer_stop(registry->options.database->loop, &registry->timer);
  registry->leaving = true;
  registry->is_registered = false;
  db_connection_close(registry->connection);
  arena_release(&registry->arena);
  free(registry->listeners);
  free(registry->own_numbers);
  free(registry);
}
