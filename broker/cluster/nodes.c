/* Owns the connection that holds the registration lock, and also uses it to terminate the backends
 * of frozen brokers. The list may be stale, so correctness must never depend on it. */
#include "cluster/nodes.h"

#include <ev.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/arena.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "db/control.h"
#include "db/database.h"

#define REFRESH_SECONDS 2.0
#define RESPONSE_TIMEOUT_MS 5000
#define TRUST_US 10000000 /* an older list is treated as unknown */
/* Warn when the brokers need this percentage of PostgreSQL's connections. */
#define WARN_CONNECTIONS_PERCENT 80

/* The idle timeout deregisters a frozen or partitioned broker. Brokers register again after a
 * failover, so registration does not wait for a standby. */
static const char *const setup[] = {"SET statement_timeout = '5s'", "SET lock_timeout = '1s'",
                                    "SET idle_session_timeout = '10s'",
                                    "SET synchronous_commit = local", NULL};

/* The columns of node_list_read(), and the additional ones of STATEMENT_LIST. */
#define NODE_COLUMNS "node_id, address, started_at, last_seen, is_alive"
enum { CONNECTIONS_COLUMN = 5, NUMBER_COLUMN, CLUSTER_COLUMN };

CONTROL_STATEMENT(nodes_registered,
                  .sql = "SELECT " NODE_COLUMNS " FROM pgcursus_internal.registered_brokers()",
                  .is_read_only = true);

enum { STATEMENT_REGISTER, STATEMENT_LIST, STATEMENT_LEAVE, STATEMENT_TERMINATE };

static const struct db_statement statements[] = {
    [STATEMENT_REGISTER] = {"register_broker",
                            "SELECT pgcursus_internal.register_broker($1, $2)",
                            {DB_TEXT, DB_TEXT}},
    [STATEMENT_LIST] = {"registered_brokers",
                        "SELECT " NODE_COLUMNS ", current_setting('max_connections')::int"
                        " - current_setting('superuser_reserved_connections')::int"
                        ", pgcursus_internal.broker_number(address), pgcursus_internal.cluster_id()"
                        " FROM pgcursus_internal.registered_brokers()",
                        {0}},
    [STATEMENT_LEAVE] = {"unregister_broker",
                         "SELECT pgcursus_internal.unregister_broker($1)",
                         {DB_TEXT}},
    /* Must run at most once per tick, because it measures time by counting its calls. */
    [STATEMENT_TERMINATE] = {"terminate_stalled_sessions",
                             "SELECT pid::text, application_name, error FROM "
                             "pgcursus_internal.terminate_stalled_sessions()",
                             {0}},
};

struct nodes {
  struct db_batch batch; /* first */
  struct nodes_options options;
  struct db_connection *connection;
  struct db_parameter parameters[2];
  struct db_call call;
  unsigned sent_statement; /* the statement in flight */
  bool is_dirty;           /* the list needs reloading */
  bool is_check_due;       /* for stalled sessions */
  bool is_registered;
  bool leaving;
  bool has_failed;   /* a statement failed, for example on a full disk */
  bool is_duplicate; /* a duplicate broker id has been logged */
  ev_timer timer;
  struct node_list list;
  struct arena arena; /* of the list */
  int64_t read_at_us;
  int32_t own_number;
  struct cluster_identity cluster;
  unsigned warned_count; /* the highest broker count warned about */
};

/* ------------------------------------------------------------------ the list */

struct node_list node_list_read(const PGresult *rows, struct arena *arena) {
  struct node_list list = {.count = (size_t)PQntuples(rows)};
  list.entries = arena_allocate(arena, list.count * sizeof *list.entries);
  for (int row = 0; row < (int)list.count; row++) {
    list.entries[row] = (struct node_entry){
        .id = PQgetvalue(rows, row, 0),
        .address = PQgetvalue(rows, row, 1),
        .started_at = db_get_int8(rows, row, 2) + DB_EPOCH_US,
        .last_seen = db_get_int8(rows, row, 3) + DB_EPOCH_US,
        .is_alive = db_get_bool(rows, row, 4),
    };
  }
  return list;
}

static struct node_list node_list_copy(struct node_list list, struct arena *arena) {
  const struct node_entry *entries = list.entries;
  list.entries = arena_allocate(arena, list.count * sizeof *list.entries);
  for (size_t i = 0; i < list.count; i++) {
    list.entries[i] = entries[i];
    list.entries[i].id = arena_copy_text(arena, slice_text(entries[i].id));
    list.entries[i].address = arena_copy_text(arena, slice_text(entries[i].address));
  }
  return list;
}

struct node_list nodes_list(const struct nodes *nodes, struct arena *arena) {
  return node_list_copy(nodes->list, arena);
}

bool nodes_is_settled(const struct nodes *nodes) {
  return nodes->own_number != 0 || nodes->is_duplicate || nodes->has_failed;
}

int32_t nodes_own_number(const struct nodes *nodes) {
  return nodes->own_number;
}

const struct cluster_identity *nodes_cluster(const struct nodes *nodes) {
  return &nodes->cluster;
}

/* Stores the cluster id and its unpadded base64url form. */
static void note_cluster(struct nodes *nodes, struct slice id) {
  static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  struct cluster_identity *cluster = &nodes->cluster;
  if (id.length != sizeof cluster->bytes) return;
  memcpy(cluster->bytes, id.data, id.length);
  for (unsigned i = 0; i < sizeof cluster->text - 1; i++) {
    unsigned bit = i * 6, byte = bit / 8;
    unsigned pair = (unsigned)cluster->bytes[byte] << 8;
    if (byte + 1 < sizeof cluster->bytes) pair |= cluster->bytes[byte + 1];
    cluster->text[i] = digits[pair >> (10 - bit % 8) & 63];
  }
}

bool nodes_has_others(const struct nodes *nodes) {
  if (!nodes->is_registered || clock_monotonic_us() - nodes->read_at_us > TRUST_US) return true;
  for (size_t i = 0; i < nodes->list.count; i++) {
    const struct node_entry *entry = &nodes->list.entries[i];
    if (entry->is_alive && strcmp(entry->id, nodes->options.node_id) != 0) return true;
  }
  return false;
}

/* Exhausting max_connections would also lock out the operator's psql. */
static void warn_of_connection_usage(struct nodes *nodes, int connections) {
  unsigned alive = 0;
  for (size_t i = 0; i < nodes->list.count; i++) alive += nodes->list.entries[i].is_alive;
  unsigned needed = alive * nodes->options.sessions;
  if (alive <= nodes->warned_count ||
      needed * 100ull < (uint64_t)connections * WARN_CONNECTIONS_PERCENT)
    return;
  nodes->warned_count = alive;
  char counts[3][16];
  snprintf(counts[0], sizeof counts[0], "%u", alive);
  snprintf(counts[1], sizeof counts[1], "%u", needed);
  snprintf(counts[2], sizeof counts[2], "%d", connections);
  report_event(REPORT_WARN,
               "the brokers use most of PostgreSQL's connections, so other clients may be "
               "rejected; raise max_connections, or lower append_connections and read_connections",
               "brokers", counts[0], "sessions", counts[1], "connections", counts[2], NULL);
}

static void take_list(struct nodes *nodes, const PGresult *rows) {
  arena_release(&nodes->arena);
  struct node_list list = node_list_read(rows, &nodes->arena);
  for (int row = 0; row < (int)list.count; row++) {
    list.entries[row].number = db_get_int4(rows, row, NUMBER_COLUMN);
    note_cluster(nodes, db_get_bytes(rows, row, CLUSTER_COLUMN));
  }
  nodes->list = node_list_copy(list, &nodes->arena);
  nodes->read_at_us = clock_monotonic_us();
  if (nodes->list.count) warn_of_connection_usage(nodes, db_get_int4(rows, 0, CONNECTIONS_COLUMN));
  /* A registration that appeared dead may have been removed. */
  const struct node_entry *own =
      placement_find(nodes->list.entries, nodes->list.count, slice_text(nodes->options.node_id));
  if (own) nodes->own_number = own->number;
  if (own == NULL || !own->is_alive) nodes->is_registered = false;
}

/* ------------------------------------------------------------------ the connection */

static void nodes_send_statement(struct nodes *nodes, unsigned statement) {
  nodes->sent_statement = statement;
  nodes->parameters[0] = db_bytes(slice_text(nodes->options.node_id));
  nodes->parameters[1] = db_bytes(slice_text(nodes->options.address));
  nodes->call = (struct db_call){.statement = statement, .parameters = nodes->parameters};
  db_connection_send(nodes->connection, &nodes->batch, &nodes->call, 1);
}

static void nodes_proceed(struct nodes *nodes) {
  if (!db_connection_is_free(nodes->connection)) return;
  if (nodes->leaving) {
    if (nodes->is_registered) nodes_send_statement(nodes, STATEMENT_LEAVE);
  } else if (nodes->is_check_due) {
    nodes->is_check_due = false;
    nodes_send_statement(nodes, STATEMENT_TERMINATE);
  } else if (!nodes->is_registered && nodes->sent_statement != STATEMENT_REGISTER) {
    nodes_send_statement(nodes, STATEMENT_REGISTER);
  } else if (nodes->is_dirty) {
    nodes->is_dirty = false;
    nodes_send_statement(nodes, STATEMENT_LIST);
  }
}

static void note_registration(struct nodes *nodes, bool registered) {
  nodes->is_registered = registered;
  if (registered) nodes->is_dirty = true; /* otherwise listing and registering would alternate */
  if (!registered && !nodes->is_duplicate) {
    report_event(REPORT_ERROR,
                 "broker id is already in use; set a unique --broker-id or --advertised-host",
                 "node", nodes->options.node_id, NULL);
  }
  nodes->is_duplicate = !registered;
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

static void nodes_on_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct nodes *nodes = (struct nodes *)batch;
  (void)call;
  if (nodes->sent_statement == STATEMENT_LIST) {
    take_list(nodes, result);
  } else if (nodes->sent_statement == STATEMENT_TERMINATE) {
    report_terminations(result);
  } else if (nodes->sent_statement == STATEMENT_REGISTER && PQntuples(result) == 1) {
    note_registration(nodes, db_get_bool(result, 0, 0));
  }
}

static void nodes_on_done(struct db_batch *batch, enum db_outcome outcome,
                          const struct db_failure *failure) {
  struct nodes *nodes = (struct nodes *)batch;
  if (nodes->sent_statement == STATEMENT_LEAVE) nodes->is_registered = false;
  if (outcome == DB_ROLLED_BACK) {
    nodes->has_failed = true;
    report_event(REPORT_WARN, "could not access the broker registry", "sqlstate", failure->sqlstate,
                 "reason", failure->message, NULL);
    if (nodes->sent_statement != STATEMENT_TERMINATE) return; /* the next tick tries again */
  }
  nodes_proceed(nodes);
}

static void nodes_on_tick(struct ev_loop *loop, ev_timer *timer, int events) {
  struct nodes *nodes = timer->data;
  (void)loop;
  (void)events;
  if (db_connection_in_flight(nodes->connection) == 0)
    nodes->sent_statement = STATEMENT_LIST; /* allows a failed registration to be retried */
  nodes->is_dirty = true;
  nodes->is_check_due = true;
  nodes_proceed(nodes);
}

/* The lock ended with the old connection. */
static void nodes_on_state(struct db_connection *connection, void *owner, bool ready,
                           const char *reason) {
  struct nodes *nodes = owner;
  (void)connection;
  (void)reason;
  nodes->is_registered = false;
  if (!ready) return;
  nodes->sent_statement = STATEMENT_LIST;
  nodes->is_dirty = true;
  nodes_proceed(nodes);
}

/* ------------------------------------------------------------------ lifecycle */

struct nodes *nodes_open(const struct nodes_options *options) {
  struct nodes *nodes = memory_allocate_zeroed(1, sizeof *nodes);
  nodes->options = *options;
  nodes->sent_statement = STATEMENT_LIST;
  nodes->batch.on_result = nodes_on_result;
  nodes->batch.on_done = nodes_on_done;
  const struct db_connection_options connection_options = {
      .database = options->database,
      .setup = setup,
      .statements = statements,
      .statement_count = sizeof statements / sizeof *statements,
      .response_timeout_ms = RESPONSE_TIMEOUT_MS,
      .on_state = nodes_on_state,
      .owner = nodes,
  };
  nodes->connection = db_connection_open(&connection_options);
  ev_timer_init(&nodes->timer, nodes_on_tick, REFRESH_SECONDS, REFRESH_SECONDS);
  nodes->timer.data = nodes;
  ev_timer_start(options->database->loop, &nodes->timer);
  return nodes;
}

void nodes_refresh(struct nodes *nodes) {
  nodes->is_dirty = true;
  nodes_proceed(nodes);
}

void nodes_leave(struct nodes *nodes) {
  nodes->leaving = true;
  ev_timer_stop(nodes->options.database->loop, &nodes->timer);
  nodes_proceed(nodes);
}

bool nodes_has_left(const struct nodes *nodes) {
  return !nodes->is_registered && db_connection_in_flight(nodes->connection) == 0;
}

void nodes_close(struct nodes *nodes) {
  ev_timer_stop(nodes->options.database->loop, &nodes->timer);
  nodes->leaving = true;
  nodes->is_registered = false;
  db_connection_close(nodes->connection);
  arena_release(&nodes->arena);
  free(nodes);
}
