/* Leader election and task scheduling. The tasks are defined in log/housekeeping_tasks.c. */
#include "cluster/housekeeping.h"

#include <ev.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/connection.h"
#include "db/database.h"
#include "db/health.h"
#include "db/values.h"

/* The advisory lock in the two-integer key space; docs/internals/locking.md lists the keys. */
#define LOCK_SQL "SELECT pg_try_advisory_lock(1885823843, 2)"

#define LOCK_INTERVAL_US 1000000 /* bounds the failover time */
#define PING_INTERVAL_US 3000000 /* well below idle_session_timeout */
#define IDLE_LOCK_INTERVAL_US 3000000
#define IDLE_LATE_FACTOR 12 /* multiplies the interval of a task that may be late */
#define RESPONSE_TIMEOUT_MS 15000
#define PAUSE_FACTOR 3 /* steps take at most a quarter of the time */
#define PAUSE_MIN_US 5000
#define PAUSE_MAX_US 1000000
#define CONFLICT_PAUSE_US 200000
#define MIN_DUE_US 250000 /* also for overdue work that a step had to skip */
#define ERROR_PAUSE_US 1000000

/* A step gives up quickly on a lock, because producers may be waiting for the locks that it holds.
 * The idle timeout takes leadership away from a frozen broker. */
static const char *const setup[] = {"SET statement_timeout = '10s'", "SET lock_timeout = '150ms'",
                                    "SET idle_session_timeout = '10s'", NULL};

/* The task statements follow the fixed ones. */
enum { STATEMENT_LOCK, STATEMENT_PING, STATEMENT_SERIALIZABLE, STATEMENT_TASKS };

static const struct db_statement fixed_statements[STATEMENT_TASKS] = {
    {"housekeeping_lock", LOCK_SQL, {0}},
    {"housekeeping_ping", "SELECT pgcursus_internal.dormant_housekeeping_tasks()", {0}},
    /* Applies only to the current transaction. */
    {"housekeeping_serializable", "SET transaction_isolation = 'serializable'", {0}},
};

struct task_state {
  const struct housekeeping_task *task;
  int64_t due_us;
  int64_t idle_due_us; /* applies instead while the broker is idle */
  bool is_dormant;     /* according to the last ping */
  struct metric_series *steps, *rows, *errors, *seconds;
  struct metric_series *records, *bytes; /* NULL unless `counts_removed` */
};

/* The statement in flight, of which there is at most one. */
enum activity { IDLE, LOCKING, PINGING, STEPPING };

struct housekeeping {
  struct db_batch batch;
  struct housekeeping_options options;
  struct db_connection *connection;
  struct db_statement *statements;
  struct task_state *tasks;
  enum activity activity;
  bool holds_lock;
  bool was_reported_lost;
  bool closing;
  int64_t sent_us; /* time of the last statement */
  int64_t pinged_us;
  int64_t pause_until_us;
  ev_timer timer;
  struct db_call calls[2];
  struct db_parameter parameters[HOUSEKEEPING_MAX_PARAMETERS];
  union db_scalar scalars[HOUSEKEEPING_MAX_PARAMETERS];
  struct task_state *running;
  int64_t rows_done, records_removed, bytes_removed; /* counted once the step commits */
  PGresult *rows;                                    /* likewise, for on_committed */
  bool is_more;
  int64_t next_step_us; /* the delay if no work remains */
  bool got_lock;
  struct metric_series *active;
};

static void housekeeping_proceed(struct housekeeping *housekeeping);

/* ------------------------------------------------------------------ settings */

static const void *setting_address(const struct config *config,
                                   const struct housekeeping_setting *setting) {
  return (const char *)config + setting->offset;
}

static int64_t interval_us(const struct housekeeping *housekeeping,
                           const struct task_state *state) {
  int64_t milliseconds;
  memcpy(&milliseconds, setting_address(housekeeping->options.config, &state->task->interval),
         sizeof milliseconds);
  return milliseconds * 1000;
}

static struct db_parameter setting_value(const struct config *config,
                                         const struct housekeeping_setting *setting,
                                         union db_scalar *room) {
  const void *address = setting_address(config, setting);
  switch (setting->type) {
    case DB_INT8:
      return db_int8(room, *(const int64_t *)address);
    case DB_FLOAT8:
      return db_float8(room, *(const double *)address);
    default:
      return db_bytes(slice_text(*(char *const *)address));
  }
}

static unsigned parameter_count(const struct housekeeping_task *task) {
  unsigned count = 0;
  while (count < HOUSEKEEPING_MAX_PARAMETERS && task->parameters[count].type) count++;
  return count;
}

/* ------------------------------------------------------------------ sending */

static void housekeeping_send_statement(struct housekeeping *housekeeping, enum activity activity,
                                        unsigned statement) {
  housekeeping->activity = activity;
  housekeeping->sent_us = clock_monotonic_us();
  bool is_serializable = activity == STEPPING && housekeeping->running->task->is_serializable;
  unsigned count = 0;
  if (is_serializable) {
    housekeeping->calls[count++] = (struct db_call){.statement = STATEMENT_SERIALIZABLE};
  }
  housekeeping->calls[count++] =
      (struct db_call){.statement = statement, .parameters = housekeeping->parameters};
  db_connection_send(housekeeping->connection, &housekeeping->batch, housekeeping->calls, count);
}

static void start_step(struct housekeeping *housekeeping, struct task_state *state) {
  const struct housekeeping_task *task = state->task;
  for (unsigned i = 0; i < parameter_count(task); i++) {
    housekeeping->parameters[i] = setting_value(housekeeping->options.config, &task->parameters[i],
                                                &housekeeping->scalars[i]);
  }
  housekeeping->running = state;
  housekeeping->rows_done = housekeeping->records_removed = housekeeping->bytes_removed = 0;
  housekeeping->is_more = false;
  housekeeping->next_step_us = interval_us(housekeeping, state);
  housekeeping_send_statement(housekeeping, STEPPING,
                              STATEMENT_TASKS + (unsigned)(state - housekeeping->tasks));
}

/* ------------------------------------------------------------------ scheduling */

static void wait_until(struct housekeeping *housekeeping, int64_t when_us, int64_t now_us) {
  double seconds = when_us > now_us ? (double)(when_us - now_us) / 1e6 : 0.;
  ev_timer_stop(housekeeping->options.database->loop, &housekeeping->timer);
  ev_timer_set(&housekeeping->timer, seconds, 0.);
  ev_timer_start(housekeeping->options.database->loop, &housekeeping->timer);
}

static int64_t due_us(const struct housekeeping *housekeeping, const struct task_state *state) {
  if (!db_health_is_idle(housekeeping->options.database->health)) return state->due_us;
  return state->is_dormant ? INT64_MAX : state->idle_due_us;
}

static struct task_state *most_overdue(struct housekeeping *housekeeping) {
  struct task_state *first = NULL;
  for (unsigned i = 0; i < housekeeping->options.task_count; i++) {
    struct task_state *state = &housekeeping->tasks[i];
    if (first == NULL || due_us(housekeeping, state) < due_us(housekeeping, first)) first = state;
  }
  return first;
}

static void send_ping(struct housekeeping *housekeeping, int64_t now_us) {
  housekeeping->pinged_us = now_us;
  for (unsigned i = 0; i < housekeeping->options.task_count; i++)
    housekeeping->tasks[i].is_dormant = false;
  housekeeping_send_statement(housekeeping, PINGING, STATEMENT_PING);
}

/* Derives the next action from the state alone, so it is safe to call at any time. */
static void housekeeping_proceed(struct housekeeping *housekeeping) {
  if (housekeeping->closing || housekeeping->activity != IDLE ||
      !db_connection_can_send(housekeeping->connection)) {
    return;
  }
  int64_t now = clock_monotonic_us();
  const struct db_health *health = housekeeping->options.database->health;
  if (!housekeeping->holds_lock) {
    int64_t lock_us = housekeeping->sent_us +
                      (db_health_is_idle(health) ? IDLE_LOCK_INTERVAL_US : LOCK_INTERVAL_US);
    if (now >= lock_us) {
      housekeeping_send_statement(housekeeping, LOCKING, STATEMENT_LOCK);
    } else {
      wait_until(housekeeping, lock_us, now);
    }
    return;
  }
  struct task_state *state = most_overdue(housekeeping);
  /* While the broker is idle, the ping also refreshes the dormant tasks, so steps do not replace
   * it. */
  int64_t ping_us = PING_INTERVAL_US +
                    (db_health_is_idle(health) ? housekeeping->pinged_us : housekeeping->sent_us);
  int64_t step_us = state ? due_us(housekeeping, state) : INT64_MAX;
  if (step_us < housekeeping->pause_until_us) step_us = housekeeping->pause_until_us;
  if (step_us <= now) {
    start_step(housekeeping, state);
  } else if (ping_us <= now) {
    send_ping(housekeeping, now);
  } else {
    wait_until(housekeeping, step_us < ping_us ? step_us : ping_us, now);
  }
}

static void housekeeping_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  housekeeping_proceed(timer->data);
}

static void become_leader(struct housekeeping *housekeeping) {
  housekeeping->holds_lock = true;
  metric_set(housekeeping->active, 1);
  int64_t now = clock_monotonic_us();
  housekeeping->pause_until_us = now;
  for (unsigned i = 0; i < housekeeping->options.task_count; i++)
    housekeeping->tasks[i].due_us = housekeeping->tasks[i].idle_due_us = now;
  report_event(REPORT_INFO, "this broker is now the housekeeping leader", NULL);
}

/* ------------------------------------------------------------------ results */

static void note_dormant_tasks(struct housekeeping *housekeeping, const PGresult *names) {
  for (int row = 0; row < PQntuples(names); row++) {
    for (unsigned i = 0; i < housekeeping->options.task_count; i++) {
      struct task_state *state = &housekeeping->tasks[i];
      if (strcmp(state->task->name, PQgetvalue(names, row, 0)) == 0) state->is_dormant = true;
    }
  }
}

static void housekeeping_on_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct housekeeping *housekeeping = container_of(batch, struct housekeeping, batch);
  (void)call;
  if (housekeeping->activity == PINGING) note_dormant_tasks(housekeeping, result);
  if (PQntuples(result) != 1) return;
  if (housekeeping->activity == LOCKING) {
    housekeeping->got_lock = db_get_bool(result, 0, 0);
  } else if (housekeeping->activity == STEPPING) {
    housekeeping->rows_done = db_get_int8(result, 0, 0);
    housekeeping->is_more = db_get_bool(result, 0, 1);
    if (housekeeping->running->task->reports_due && !db_is_null(result, 0, 2)) {
      int64_t due = db_get_int8(result, 0, 2) * 1000;
      if (due < MIN_DUE_US) due = MIN_DUE_US;
      if (due < housekeeping->next_step_us) housekeeping->next_step_us = due;
    }
    if (housekeeping->running->task->on_committed) {
      PQclear(housekeeping->rows);
      housekeeping->rows = PQcopyResult(result, PG_COPYRES_TUPLES);
    }
    if (!housekeeping->running->task->counts_removed) return;
    housekeeping->records_removed = db_get_int8(result, 0, 2);
    housekeeping->bytes_removed = db_get_int8(result, 0, 3);
  }
}

/* The delay before a failed step is retried. */
static int64_t pause_after_failure(struct housekeeping *housekeeping, enum db_outcome outcome,
                                   const struct db_failure *failure) {
  const struct task_state *state = housekeeping->running;
  /* Serialization failures and lock timeouts are expected. */
  bool conflict = db_fault_is_conflict(failure->fault);
  if (outcome == DB_ROLLED_BACK) {
    metric_add(state->errors, 1);
    report_event(conflict ? REPORT_DEBUG : REPORT_ERROR, "a housekeeping step failed", "task",
                 state->task->name, "sqlstate", failure->sqlstate, "reason", failure->message,
                 NULL);
  }
  if (conflict) return (int64_t)(CONFLICT_PAUSE_US * (0.5 + drand48()));
  int64_t interval = interval_us(housekeeping, state);
  return interval > ERROR_PAUSE_US ? interval : ERROR_PAUSE_US;
}

static void finish_step(struct housekeeping *housekeeping, enum db_outcome outcome,
                        const struct db_failure *failure) {
  struct task_state *state = housekeeping->running;
  int64_t now = clock_monotonic_us();
  int64_t took = now - housekeeping->sent_us;
  int64_t pause_us = took * PAUSE_FACTOR;
  if (pause_us < PAUSE_MIN_US) pause_us = PAUSE_MIN_US;
  if (pause_us > PAUSE_MAX_US) pause_us = PAUSE_MAX_US;
  metric_add(state->steps, 1);
  metric_observe(state->seconds, (double)took / 1e6);
  if (outcome != DB_COMMITTED) {
    state->due_us = now + pause_after_failure(housekeeping, outcome, failure);
  } else {
    metric_add(state->rows, (double)housekeeping->rows_done);
    if (state->records) metric_add(state->records, (double)housekeeping->records_removed);
    if (state->bytes) metric_add(state->bytes, (double)housekeeping->bytes_removed);
    if (housekeeping->rows) state->task->on_committed(housekeeping->rows);
    /* If work remains, the task is due again after the pause. Tasks that are due earlier run
     * first. */
    state->due_us = now + (housekeeping->is_more ? pause_us : housekeeping->next_step_us);
  }
  bool is_late = state->task->may_be_late && outcome == DB_COMMITTED && !housekeeping->is_more &&
                 housekeeping->rows_done == 0;
  state->idle_due_us =
      is_late ? now + IDLE_LATE_FACTOR * interval_us(housekeeping, state) : state->due_us;
  PQclear(housekeeping->rows);
  housekeeping->rows = NULL;
  housekeeping->pause_until_us = now + pause_us;
  housekeeping->running = NULL;
}

static void housekeeping_on_done(struct db_batch *batch, enum db_outcome outcome,
                                 const struct db_failure *failure) {
  struct housekeeping *housekeeping = container_of(batch, struct housekeeping, batch);
  enum activity activity = housekeeping->activity;
  housekeeping->activity = IDLE;
  if (activity == STEPPING) finish_step(housekeeping, outcome, failure);
  if (activity == LOCKING && outcome == DB_COMMITTED && housekeeping->got_lock) {
    become_leader(housekeeping);
  }
  housekeeping_proceed(housekeeping);
}

/* The lock ended with the old connection. A new one tries to take it immediately. */
static void housekeeping_on_state(struct db_connection *connection, void *owner, bool ready,
                                  const char *reason) {
  struct housekeeping *housekeeping = owner;
  (void)connection;
  if (!ready && !housekeeping->was_reported_lost && !housekeeping->closing) {
    report_event(REPORT_WARN,
                 "lost the housekeeping connection; another broker may become the leader", "reason",
                 reason, NULL);
  }
  housekeeping->was_reported_lost = !ready;
  housekeeping->holds_lock = false;
  housekeeping->got_lock = false;
  metric_set(housekeeping->active, 0);
  if (!ready) return;
  housekeeping->sent_us = clock_monotonic_us() - IDLE_LOCK_INTERVAL_US;
  housekeeping_proceed(housekeeping);
}

/* ------------------------------------------------------------------ lifecycle */

static const double step_bounds[] = {0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.2, 0.5, 1, 5};

static void register_metrics(struct housekeeping *housekeeping) {
  housekeeping->active =
      metric_with(metric_gauge("pgcursus_housekeeping_active",
                               "1 if this broker is the housekeeping leader.", NULL, NULL),
                  NULL, NULL);
  struct metric *steps = metric_counter("pgcursus_housekeeping_steps_total",
                                        "Housekeeping transactions.", "task", NULL);
  struct metric *rows = metric_counter("pgcursus_housekeeping_rows_total",
                                       "Rows removed or changed by housekeeping.", "task", NULL);
  struct metric *records = metric_counter("pgcursus_housekeeping_records_total",
                                          "Records removed by housekeeping.", "task", NULL);
  struct metric *bytes =
      metric_counter("pgcursus_housekeeping_bytes_total",
                     "Payload and key bytes removed by housekeeping.", "task", NULL);
  struct metric *errors =
      metric_counter("pgcursus_housekeeping_errors_total",
                     "Housekeeping transactions that failed and will be retried.", "task", NULL);
  struct metric *seconds = metric_histogram("pgcursus_housekeeping_step_seconds",
                                            "Duration of housekeeping transactions.", "task", NULL,
                                            step_bounds, sizeof step_bounds / sizeof *step_bounds);
  for (unsigned i = 0; i < housekeeping->options.task_count; i++) {
    struct task_state *state = &housekeeping->tasks[i];
    state->steps = metric_with(steps, state->task->name, NULL);
    state->rows = metric_with(rows, state->task->name, NULL);
    state->errors = metric_with(errors, state->task->name, NULL);
    state->seconds = metric_with(seconds, state->task->name, NULL);
    if (!state->task->counts_removed) continue;
    state->records = metric_with(records, state->task->name, NULL);
    state->bytes = metric_with(bytes, state->task->name, NULL);
  }
}

static void make_statements(struct housekeeping *housekeeping) {
  unsigned count = housekeeping->options.task_count;
  housekeeping->tasks = memory_allocate_zeroed(count, sizeof *housekeeping->tasks);
  housekeeping->statements =
      memory_allocate_zeroed(STATEMENT_TASKS + count, sizeof *housekeeping->statements);
  memcpy(housekeeping->statements, fixed_statements, sizeof fixed_statements);
  for (unsigned i = 0; i < count; i++) {
    struct task_state *state = &housekeeping->tasks[i];
    state->task = &housekeeping->options.tasks[i];
    struct db_statement *statement = &housekeeping->statements[STATEMENT_TASKS + i];
    *statement = (struct db_statement){.name = state->task->name, .sql = state->task->statement};
    for (unsigned j = 0; j < parameter_count(state->task); j++) {
      statement->types[j] = state->task->parameters[j].type;
    }
  }
}

struct housekeeping *housekeeping_open(const struct housekeeping_options *options) {
  struct housekeeping *housekeeping = memory_allocate_zeroed(1, sizeof *housekeeping);
  housekeeping->options = *options;
  housekeeping->batch.on_result = housekeeping_on_result;
  housekeeping->batch.on_done = housekeeping_on_done;
  make_statements(housekeeping);
  register_metrics(housekeeping);
  ev_timer_init(&housekeeping->timer, housekeeping_on_timer, 0., 0.);
  housekeeping->timer.data = housekeeping;
  const struct db_connection_options connection_options = {
      .database = options->database,
      .workload = DB_WORKLOAD_DEDICATED,
      .setup = setup,
      .statements = housekeeping->statements,
      .statement_count = STATEMENT_TASKS + options->task_count,
      .response_timeout_ms = RESPONSE_TIMEOUT_MS,
      .on_state = housekeeping_on_state,
      .owner = housekeeping,
  };
  housekeeping->connection = db_connection_open(&connection_options);
  return housekeeping;
}

void housekeeping_set_config(struct housekeeping *housekeeping, const struct config *config) {
  housekeeping->options.config = config;
}

bool housekeeping_is_active(const struct housekeeping *housekeeping) {
  return housekeeping->holds_lock;
}

void housekeeping_close(struct housekeeping *housekeeping) {
  housekeeping->closing = true;
  ev_timer_stop(housekeeping->options.database->loop, &housekeeping->timer);
  db_connection_close(housekeeping->connection);
  PQclear(housekeeping->rows);
  free(housekeeping->statements);
  free(housekeeping->tasks);
  free(housekeeping);
}
