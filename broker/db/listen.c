/* Keeps one connection listening and forwards its notifications.
 *
 * LISTEN is sent after the connection is established, not as part of its setup. If it fails (a bug
 * in some PostgreSQL releases, see server.c), only notifications are lost, and polling finds the
 * same changes later. */
#include "db/listen.h"

#include <ev.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/connection.h"
#include "db/database.h"
#include "db/health.h"
#include "db/primary.h"
#include "db/values.h"

/* After one tick without a response, the broker probes for a new primary. A connection that drops
 * packets is abandoned within PING_TICKS plus RESPONSE_TIMEOUT_MS. */
#define TICK_SECONDS 0.5
#define PING_TICKS 2u
#define IDLE_PING_TICKS \
  4u /* below the six seconds after which other brokers consider this one frozen */
#define RESPONSE_TIMEOUT_MS 2500

enum { LISTEN, PING, STATEMENT_COUNT };

static const struct db_statement statements[STATEMENT_COUNT] = {
    [LISTEN] = {"listen", "SELECT pgcursus_internal.listen_for_notifications()", {0}},
    [PING] = {"ping",
              "SELECT (pg_notification_queue_usage() * 1000000)::int4, pg_backend_pid(),"
              " current_setting('transaction_read_only')::bool",
              {0}},
};
static const struct db_call calls[STATEMENT_COUNT] = {{.statement = LISTEN}, {.statement = PING}};

struct listen {
  struct db_batch batch;
  struct listen_options options;
  struct db_connection *connection;
  ev_timer timer;
  unsigned ticks;
  bool is_connected;
  bool is_active;           /* listening */
  bool is_listen_in_flight; /* the batch in flight includes LISTEN */
  bool was_rejected;        /* as last logged */
  int32_t server_process;
  struct metric_series *queue_usage;
};

static void set_active(struct listen *listen, bool active) {
  if (listen->is_active == active) return;
  listen->is_active = active;
  listen->options.on_change(listen->options.owner, active);
}

static void report_sharing(struct listen *listen) {
  static const char reason[] =
      "a connection pooler is sharing the broker's sessions; it must pool sessions, not "
      "transactions";
  report_event(REPORT_ERROR, reason, NULL);
  db_health_report(listen->options.database->health, listen->is_connected, false, reason);
  listen->is_connected = false;
  set_active(listen, false);
}

static void listen_on_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct listen *listen = container_of(batch, struct listen, batch);
  (void)call;
  if (PQntuples(result) != 1 || PQnfields(result) != 3) return; /* the result of LISTEN */
  metric_set(listen->queue_usage, db_get_int4(result, 0, 0) / 1e6);
  int32_t process = db_get_int4(result, 0, 1);
  if (listen->server_process == 0) listen->server_process = process;
  if (listen->server_process != process && listen->is_connected) report_sharing(listen);
  if (db_get_bool(result, 0, 2)) primary_set_read_only(listen->options.database->primary, true);
}

static void listen_on_done(struct db_batch *batch, enum db_outcome outcome,
                           const struct db_failure *failure) {
  struct listen *listen = container_of(batch, struct listen, batch);
  if (!listen->is_listen_in_flight) return;
  if (outcome == DB_COMMITTED && listen->is_connected) {
    listen->was_rejected = false;
    set_active(listen, true);
  } else if (outcome == DB_ROLLED_BACK && !listen->was_rejected) {
    listen->was_rejected = true;
    report_event(REPORT_WARN, "LISTEN failed; falling back to polling until it succeeds",
                 "sqlstate", failure->sqlstate, "reason", failure->message, NULL);
  }
}

static void listen_ping(struct listen *listen) {
  if (!db_connection_can_send(listen->connection) ||
      db_connection_in_flight(listen->connection) > 0) {
    return;
  }
  listen->is_listen_in_flight = !listen->is_active && listen->is_connected;
  unsigned first = listen->is_listen_in_flight ? 0 : PING;
  db_connection_send(listen->connection, &listen->batch, &calls[first], STATEMENT_COUNT - first);
}

static void listen_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct listen *listen = timer->data;
  (void)loop;
  (void)events;
  bool is_idle = listen->is_active && db_health_is_idle(listen->options.database->health);
  if (listen->is_connected && db_connection_in_flight(listen->connection) > 0) {
    db_connection_probe(listen->connection);
  } else if (++listen->ticks % (is_idle ? IDLE_PING_TICKS : PING_TICKS) == 0) {
    listen_ping(listen);
  }
}

static void listen_on_state(struct db_connection *connection, void *owner, bool ready,
                            const char *reason) {
  struct listen *listen = owner;
  (void)connection;
  db_health_report(listen->options.database->health, listen->is_connected, ready, reason);
  listen->is_connected = ready;
  listen->server_process = 0;
  set_active(listen, false);
  if (!ready) return;
  ev_timer_again(listen->options.database->loop, &listen->timer); /* restart the tick */
  listen_ping(listen);
}

static void listen_on_notify(void *owner, const char *channel, const char *payload) {
  struct listen *listen = owner;
  const char *last = strrchr(channel, '_');
  if (last) listen->options.on_notify(listen->options.owner, last + 1, payload);
}

struct listen *listen_open(const struct listen_options *options) {
  struct listen *listen = memory_allocate_zeroed(1, sizeof *listen);
  listen->options = *options;
  listen->batch.on_result = listen_on_result;
  listen->batch.on_done = listen_on_done;
  listen->queue_usage =
      metric_plain_gauge("pgcursus_notification_queue_usage",
                         "Fraction of PostgreSQL's notification queue in use, between 0 and 1.");
  db_health_add_connection(options->database->health);
  const struct db_connection_options connection_options = {
      .database = options->database,
      .workload = DB_WORKLOAD_PRESENCE,
      .statements = statements,
      .statement_count = STATEMENT_COUNT,
      .response_timeout_ms = RESPONSE_TIMEOUT_MS,
      .on_state = listen_on_state,
      .on_notify = listen_on_notify,
      .owner = listen,
  };
  listen->connection = db_connection_open(&connection_options);
  ev_timer_init(&listen->timer, listen_on_timer, TICK_SECONDS, TICK_SECONDS);
  listen->timer.data = listen;
  ev_timer_start(options->database->loop, &listen->timer);
  return listen;
}

void listen_close(struct listen *listen) {
  ev_timer_stop(listen->options.database->loop, &listen->timer);
  db_connection_close(listen->connection);
  free(listen);
}
