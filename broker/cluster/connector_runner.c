#include "cluster/connector_runner.h"

#include <ev.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/connection.h"
#include "db/database.h"
#include "db/values.h"

#define LANES 2                   /* steps in flight */
#define SLOW_STEP_MS 250          /* after this time, another lane serves the other connectors */
#define ERROR_PAUSE_MS 1000       /* after a failure outside the connector's own work */
#define RESPONSE_TIMEOUT_MS 90000 /* above the maximum of timeout.ms and its grace period */

enum statement { CLAIM, RUN, CLEAN_UP, STATEMENTS };
static const struct db_statement statements[STATEMENTS] = {
    [CLAIM] = {"connector_claim", "SELECT pgcursus_internal.claim_connector()", {0}},
    [RUN] = {"connector_run",
             "SELECT connector, records, skipped, error, has_failed "
             "FROM pgcursus_internal.run_connector_step($1)",
             {DB_TEXT}},
    /* A step can create temporary types, which the next owner's code would find first. */
    [CLEAN_UP] = {"connector_clean_up", "DISCARD TEMP", {0}},
};
enum column { COLUMN_CONNECTOR, COLUMN_RECORDS, COLUMN_SKIPPED, COLUMN_ERROR, COLUMN_HAS_FAILED };

struct lane {
  struct db_batch batch;
  struct connector_runner *runner;
  struct db_connection *connection;
  bool is_busy;
  uint64_t wakeups; /* the runner's when the step began; a later one outdates `wait_ms` */
  /* Results of the step in flight, applied once it commits. */
  int64_t wait_ms; /* -1: no connector is running */
  PGresult *step;
};

struct connector_runner {
  struct ev_loop *loop;
  struct lane lanes[LANES];
  struct db_parameter broker_id;
  struct db_call calls[STATEMENTS];
  ev_timer timer;
  bool is_due, is_closing;
  uint64_t wakeups;
  struct metric_series *records, *skipped, *errors, *failures;
};

static void runner_wait(struct connector_runner *runner, int64_t wait_ms) {
  ev_timer_stop(runner->loop, &runner->timer);
  if (wait_ms < 0) return;
  ev_timer_set(&runner->timer, (double)wait_ms / 1000, 0.);
  ev_timer_start(runner->loop, &runner->timer);
}

static void lane_start(struct lane *lane) {
  struct connector_runner *runner = lane->runner;
  if (!runner->is_due || runner->is_closing || lane->is_busy) return;
  if (!db_connection_acquire(lane->connection)) return;
  runner->is_due = false;
  lane->is_busy = true;
  lane->wakeups = runner->wakeups;
  db_connection_send(lane->connection, &lane->batch, runner->calls, STATEMENTS);
  runner_wait(runner, SLOW_STEP_MS);
}

static void runner_start(struct connector_runner *runner) {
  runner->is_due = true;
  struct lane *lane = runner->lanes;
  while (lane->is_busy && lane < &runner->lanes[LANES - 1]) lane++;
  lane_start(lane);
}

static void runner_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  runner_start(timer->data);
}

void connector_runner_wake(struct connector_runner *runner) {
  runner->wakeups++;
  runner_wait(runner, 0);
}

static void lane_on_state(struct db_connection *connection, void *owner, bool ready,
                          const char *reason) {
  (void)connection;
  (void)reason;
  if (ready) lane_start(owner);
}

static void lane_on_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct lane *lane = container_of(batch, struct lane, batch);
  if (PQntuples(result) != 1) return;
  if (call == CLAIM) {
    lane->wait_ms = db_is_null(result, 0, 0) ? -1 : db_get_int8(result, 0, 0);
  } else {
    lane->step = PQcopyResult(result, PG_COPYRES_TUPLES);
  }
}

static void runner_report_step(struct connector_runner *runner, const PGresult *step) {
  const char *connector = PQgetvalue(step, 0, COLUMN_CONNECTOR);
  int64_t skipped = db_get_int8(step, 0, COLUMN_SKIPPED);
  metric_add(runner->records, (double)db_get_int8(step, 0, COLUMN_RECORDS));
  if (skipped > 0) {
    char offsets[24];
    snprintf(offsets, sizeof offsets, "%" PRId64, skipped);
    metric_add(runner->skipped, (double)skipped);
    report_event(REPORT_WARN, "records were removed before a sink connector received them",
                 "connector", connector, "offsets", offsets, NULL);
  }
  if (db_is_null(step, 0, COLUMN_ERROR)) return;
  const char *error = PQgetvalue(step, 0, COLUMN_ERROR);
  metric_add(runner->errors, 1);
  if (db_get_bool(step, 0, COLUMN_HAS_FAILED)) {
    metric_add(runner->failures, 1);
    report_event(REPORT_WARN, "a connector has failed and must be restarted", "connector",
                 connector, "reason", error, NULL);
  } else {
    report_event(REPORT_WARN, "a connector's step failed and will be retried", "connector",
                 connector, "reason", error, NULL);
  }
}

static void lane_on_done(struct db_batch *batch, enum db_outcome outcome,
                         const struct db_failure *failure) {
  struct lane *lane = container_of(batch, struct lane, batch);
  struct connector_runner *runner = lane->runner;
  lane->is_busy = false;
  if (outcome == DB_COMMITTED && lane->step) runner_report_step(runner, lane->step);
  PQclear(lane->step);
  lane->step = NULL;
  if (runner->is_closing) return;
  if (outcome == DB_ROLLED_BACK) {
    report_event(REPORT_WARN, "could not run connectors", "sqlstate", failure->sqlstate, "reason",
                 failure->message, NULL);
  }
  if (outcome != DB_COMMITTED) {
    runner_wait(runner, ERROR_PAUSE_MS);
  } else {
    runner_wait(runner, lane->wakeups == runner->wakeups ? lane->wait_ms : 0);
  }
}

void connector_runner_report_overdue(const PGresult *rows) {
  int column = PQfnumber(rows, "connector");
  if (db_is_null(rows, 0, column)) return;
  report_event(REPORT_WARN, "terminated the session of a connector that ignored its timeout",
               "connector", PQgetvalue(rows, 0, column), NULL);
}

struct connector_runner *connector_runner_open(const struct database *database,
                                               const char *broker_id) {
  struct connector_runner *runner = memory_allocate_zeroed(1, sizeof *runner);
  runner->loop = database->loop;
  runner->broker_id = db_bytes(slice_text(broker_id));
  runner->calls[CLAIM] = (struct db_call){.statement = CLAIM};
  runner->calls[RUN] = (struct db_call){.statement = RUN, .parameters = &runner->broker_id};
  runner->calls[CLEAN_UP] = (struct db_call){.statement = CLEAN_UP};
  runner->records = metric_plain_counter("pgcursus_connector_records_total",
                                         "Records that connectors moved on this broker.");
  runner->skipped =
      metric_plain_counter("pgcursus_connector_skipped_offsets_total",
                           "Offsets that were removed before a sink connector received them.");
  runner->errors = metric_plain_counter("pgcursus_connector_errors_total",
                                        "Steps of connectors that were rolled back.");
  runner->failures =
      metric_plain_counter("pgcursus_connector_failures_total",
                           "Times that a connector stopped after five consecutive errors.");
  ev_timer_init(&runner->timer, runner_on_timer, 0., 0.);
  runner->timer.data = runner;
  for (struct lane *lane = runner->lanes; lane < runner->lanes + LANES; lane++) {
    lane->runner = runner;
    lane->batch.on_result = lane_on_result;
    lane->batch.on_done = lane_on_done;
    lane->connection = db_connection_open(
        &(struct db_connection_options){.database = database,
                                        .workload = DB_WORKLOAD_OPTIONAL,
                                        .statements = statements,
                                        .statement_count = STATEMENTS,
                                        .response_timeout_ms = RESPONSE_TIMEOUT_MS,
                                        .on_state = lane_on_state,
                                        .owner = lane});
  }
  return runner;
}

void connector_runner_close(struct connector_runner *runner) {
  runner->is_closing = true;
  ev_timer_stop(runner->loop, &runner->timer);
  for (int i = 0; i < LANES; i++) db_connection_close(runner->lanes[i].connection);
  free(runner);
}
