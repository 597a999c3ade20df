/* Leader election, and the timer that runs the steps which plan_housekeeping() chooses. */
#include "cluster/housekeeping.h"

#include <ev.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/connection.h"
#include "db/database.h"
#include "db/health.h"
#include "db/lock_keys.h"
#include "db/values.h"

#define LOCK_INTERVAL_US 1000000 /* bounds the failover time */
#define IDLE_LOCK_INTERVAL_US 3000000
#define RESPONSE_TIMEOUT_MS 15000
#define ERROR_PAUSE_US 1000000

/* A step gives up quickly on a lock, because producers may be waiting for the locks that it holds.
 * The idle timeout takes leadership away from a frozen broker. */
static const char *const setup[] = {"SET statement_timeout = '10s'", "SET lock_timeout = '150ms'",
                                    "SET idle_session_timeout = '10s'", NULL};

enum statement {
  LOCK,
  STORE_SETTINGS,
  LIST_TASKS,
  SET_SERIALIZABLE,
  STEP,
  CHECK_CLOCK,
  CHECK,
  NOTE_FAILURE,
  REPORT_FULL_DISK
};

/* The parameters and result columns that STEP, CHECK and NOTE_FAILURE have in common. */
enum { PARAMETER_SCHEDULE, PARAMETER_NOW, PARAMETER_IS_IDLE, PARAMETER_TASK, PARAMETER_SQLSTATE };
enum { PLAN_SCHEDULE, PLAN_TASK, PLAN_WAIT_US, STEP_DONE, STEP_RECORDS, STEP_BYTES };

enum { TASK_NAME, TASK_IS_SERIALIZABLE, TASK_COUNTS_REMOVED };

static const struct db_statement statements[] = {
    [LOCK] = {"housekeeping_lock", "SELECT pg_try_advisory_lock(" DB_HOUSEKEEPING_LOCK ")", {0}},
    [STORE_SETTINGS] = {"housekeeping_settings",
                        "SELECT pgcursus_internal.store_housekeeping_settings($1::jsonb)",
                        {DB_TEXT}},
    [LIST_TASKS] = {"housekeeping_tasks",
                    "SELECT name, 'serializable' = ANY (flags), 'counts_removed' = ANY (flags) "
                    "FROM pgcursus_internal.housekeeping_tasks()",
                    {0}},
    /* Applies only to the current transaction. */
    [SET_SERIALIZABLE] = {"housekeeping_serializable",
                          "SET transaction_isolation = 'serializable'",
                          {0}},
    [STEP] = {"housekeeping_step",
              "SELECT p.*, r.done, r.records, r.bytes, r.aborted_id, r.abort_reason, r.connector "
              "FROM pgcursus_internal.run_housekeeping_task($4) r, "
              "pgcursus_internal.plan_housekeeping($1, $2, $3, $4, r) p",
              {DB_INFERRED, DB_TIMESTAMPTZ, DB_BOOL, DB_TEXT}},
    [CHECK_CLOCK] = {"housekeeping_clock", "SELECT pgcursus_internal.check_clock($1)", {DB_INT8}},
    [CHECK] = {"housekeeping_check",
               "SELECT * FROM pgcursus_internal.plan_housekeeping($1, $2, $3, "
               "_dormant => ARRAY(SELECT pgcursus_internal.dormant_housekeeping_tasks()))",
               {DB_INFERRED, DB_TIMESTAMPTZ, DB_BOOL}},
    /* After a failed check, no task counts as dormant. */
    [NOTE_FAILURE] = {"housekeeping_failure",
                      "SELECT * FROM pgcursus_internal.plan_housekeeping($1, $2, $3, $4, "
                      "_sqlstate => $5, _dormant => CASE WHEN $4 IS NULL THEN '{}'::text[] END)",
                      {DB_INFERRED, DB_TIMESTAMPTZ, DB_BOOL, DB_TEXT, DB_TEXT}},
    [REPORT_FULL_DISK] = {"housekeeping_full_disk",
                          "SELECT pgcursus_internal.report_failed_write('" DB_DISK_FULL
                          "', encode($1, 'escape'))",
                          {DB_BYTEA}},
};

struct task {
  char name[64];
  bool is_serializable;
  struct metric_series *steps, *rows, *errors, *seconds;
  struct metric_series *records, *bytes; /* NULL unless the task counts them */
};

struct housekeeping {
  struct db_batch batch;
  struct housekeeping_options options;
  struct db_connection *connection;
  struct task *tasks;
  unsigned task_count;
  /* What the leader sends at next_us: STEP, CHECK or NOTE_FAILURE. */
  enum statement next;
  int64_t next_us;
  struct task *task;      /* of STEP and NOTE_FAILURE; NULL if a check has failed */
  char sqlstate[6];       /* of NOTE_FAILURE */
  struct buffer schedule; /* a housekeeping_schedule, which only PostgreSQL reads */
  bool must_list;         /* the tasks must be read, after the leader has stored its settings */
  bool must_check;        /* a dormant task may have work */
  bool is_busy;
  enum statement statement; /* the last one of the transaction in flight */
  bool holds_lock;
  bool was_reported_lost;
  bool closing;
  int64_t sent_us;     /* time of the last statement, apart from reports */
  int64_t reported_us; /* when `failed_write` was sent */
  char failed_write[DB_HEALTH_TEXT_SIZE];
  int64_t list_us; /* after a failure, the tasks are not listed earlier */
  ev_timer timer;
  struct db_call calls[2];
  struct db_parameter parameter; /* of a statement that has only one */
  union db_scalar scalar;        /* of `parameter` */
  struct db_parameter plan_parameters[PARAMETER_SQLSTATE + 1];
  union db_scalar now, is_idle; /* of `plan_parameters` */
  int64_t clock_checked_us;     /* when the last successful check was sent; 0: never */
  struct buffer settings;       /* as JSON */
  PGresult *rows;               /* of `statement`; applied once it commits */
  struct metric_series *active;
  struct metric *steps, *changed_rows, *records, *bytes, *errors, *seconds;
};

/* ------------------------------------------------------------------ sending */

static bool is_plan(enum statement statement) {
  return statement == STEP || statement == CHECK || statement == NOTE_FAILURE;
}

static struct db_call call_of(const struct housekeeping *housekeeping, enum statement statement) {
  return (struct db_call){
      statement, is_plan(statement) ? housekeeping->plan_parameters : &housekeeping->parameter};
}

/* Sends one transaction: `statement`, after `first` if that is another one. */
static void housekeeping_send(struct housekeeping *housekeeping, enum statement first,
                              enum statement statement) {
  housekeeping->is_busy = true;
  housekeeping->statement = statement;
  if (statement != REPORT_FULL_DISK) housekeeping->sent_us = clock_monotonic_us();
  housekeeping->calls[0] = call_of(housekeeping, first);
  housekeeping->calls[1] = call_of(housekeeping, statement);
  db_connection_send(housekeeping->connection, &housekeeping->batch, housekeeping->calls,
                     first == statement ? 1 : 2);
}

static void list_tasks(struct housekeeping *housekeeping) {
  housekeeping->must_list = false;
  housekeeping->settings.length = 0;
  config_append_numbers(housekeeping->options.config, &housekeeping->settings);
  housekeeping->parameter = db_bytes(buffer_slice(&housekeeping->settings));
  housekeeping_send(housekeeping, housekeeping->holds_lock ? STORE_SETTINGS : LIST_TASKS,
                    LIST_TASKS);
}

/* The schedule uses the monotonic clock, so a step of the system's clock does not affect it. */
static void send_plan(struct housekeeping *housekeeping, enum statement statement, int64_t now_us) {
  const struct task *task = housekeeping->task;
  const struct buffer *schedule = &housekeeping->schedule;
  bool is_idle = db_health_is_idle(housekeeping->options.database->health);
  struct db_parameter *parameters = housekeeping->plan_parameters;
  parameters[PARAMETER_SCHEDULE] = schedule->length ? db_bytes(buffer_slice(schedule)) : db_null();
  parameters[PARAMETER_NOW] = db_int8(&housekeeping->now, now_us);
  parameters[PARAMETER_IS_IDLE] = db_bool(&housekeeping->is_idle, is_idle);
  parameters[PARAMETER_TASK] = task ? db_bytes(slice_text(task->name)) : db_null();
  parameters[PARAMETER_SQLSTATE] = db_bytes(slice_text(housekeeping->sqlstate));

  enum statement first = statement;
  if (statement == STEP && task && task->is_serializable) first = SET_SERIALIZABLE;
  if (statement == CHECK) {
    int64_t checked_us = housekeeping->clock_checked_us;
    housekeeping->parameter =
        db_int8(&housekeeping->scalar, checked_us ? (now_us - checked_us) / 1000 : 0);
    housekeeping->must_check = false;
    first = CHECK_CLOCK;
  }
  housekeeping_send(housekeeping, first, statement);
}

/* Every broker reports, because only it sees its errors. The message is sent as bytes, because it
 * may have been cut inside a character. */
static void report_full_disk(struct housekeeping *housekeeping, struct db_health *health,
                             int64_t now_us) {
  housekeeping->reported_us = now_us;
  memcpy(housekeeping->failed_write, health->failed_write, sizeof housekeeping->failed_write);
  health->failed_write[0] = '\0';
  housekeeping->parameter = db_bytes(slice_text(housekeeping->failed_write));
  housekeeping_send(housekeeping, REPORT_FULL_DISK, REPORT_FULL_DISK);
}

/* ------------------------------------------------------------------ the timer */

static void wait_until(struct housekeeping *housekeeping, int64_t when_us, int64_t now_us) {
  double seconds = when_us > now_us ? (double)(when_us - now_us) / 1e6 : 0.;
  ev_timer_stop(housekeeping->options.database->loop, &housekeeping->timer);
  ev_timer_set(&housekeeping->timer, seconds, 0.);
  ev_timer_start(housekeeping->options.database->loop, &housekeeping->timer);
}

/* Derives the next action from the state alone, so it is safe to call at any time. */
static void housekeeping_proceed(struct housekeeping *housekeeping) {
  if (housekeeping->closing || housekeeping->is_busy ||
      !db_connection_can_send(housekeeping->connection)) {
    return;
  }
  int64_t now = clock_monotonic_us();
  struct db_health *health = housekeeping->options.database->health;
  if (*health->failed_write && now >= housekeeping->reported_us + ERROR_PAUSE_US) {
    report_full_disk(housekeeping, health, now);
    return;
  }
  if (housekeeping->must_list) {
    if (now >= housekeeping->list_us) {
      list_tasks(housekeeping);
    } else {
      wait_until(housekeeping, housekeeping->list_us, now);
    }
    return;
  }
  if (!housekeeping->holds_lock) {
    int64_t lock_us = housekeeping->sent_us +
                      (db_health_is_idle(health) ? IDLE_LOCK_INTERVAL_US : LOCK_INTERVAL_US);
    if (now >= lock_us) {
      housekeeping_send(housekeeping, LOCK, LOCK);
    } else {
      wait_until(housekeeping, lock_us, now);
    }
    return;
  }
  if (housekeeping->must_check && housekeeping->next != NOTE_FAILURE) {
    send_plan(housekeeping, CHECK, now);
  } else if (now >= housekeeping->next_us) {
    send_plan(housekeeping, housekeeping->next, now);
  } else {
    wait_until(housekeeping, housekeeping->next_us, now);
  }
}

static void housekeeping_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  housekeeping_proceed(timer->data);
}

/* ------------------------------------------------------------------ results */

static void housekeeping_on_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct housekeeping *housekeeping = container_of(batch, struct housekeeping, batch);
  if (housekeeping->calls[call].statement != housekeeping->statement) return;
  PQclear(housekeeping->rows);
  housekeeping->rows = PQcopyResult(result, PG_COPYRES_TUPLES);
}

static void note_lock(struct housekeeping *housekeeping, const PGresult *rows) {
  housekeeping->holds_lock = db_get_bool(rows, 0, 0);
  /* Every broker lists the tasks once, so that it exports their metrics. */
  housekeeping->must_list = housekeeping->holds_lock || housekeeping->task_count == 0;
  if (!housekeeping->holds_lock) return;
  metric_set(housekeeping->active, 1);
  report_event(REPORT_INFO, "this broker is now the housekeeping leader", NULL);
}

/* Replaces the tasks, and begins a new schedule. */
static void note_tasks(struct housekeeping *housekeeping, const PGresult *rows) {
  buffer_cut(&housekeeping->schedule, 0);
  housekeeping->task = NULL;
  housekeeping->next = CHECK;
  housekeeping->next_us = 0;
  free(housekeeping->tasks);
  housekeeping->task_count = (unsigned)PQntuples(rows);
  housekeeping->tasks = memory_allocate_zeroed(housekeeping->task_count, sizeof(struct task));
  for (int row = 0; row < PQntuples(rows); row++) {
    struct task *task = &housekeeping->tasks[row];
    snprintf(task->name, sizeof task->name, "%s", PQgetvalue(rows, row, TASK_NAME));
    task->is_serializable = db_get_bool(rows, row, TASK_IS_SERIALIZABLE);
    task->steps = metric_with(housekeeping->steps, task->name, NULL);
    task->rows = metric_with(housekeeping->changed_rows, task->name, NULL);
    task->errors = metric_with(housekeeping->errors, task->name, NULL);
    task->seconds = metric_with(housekeeping->seconds, task->name, NULL);
    if (!db_get_bool(rows, row, TASK_COUNTS_REMOVED)) continue;
    task->records = metric_with(housekeeping->records, task->name, NULL);
    task->bytes = metric_with(housekeeping->bytes, task->name, NULL);
  }
}

static void count_step(struct housekeeping *housekeeping, enum db_outcome outcome,
                       const struct db_failure *failure) {
  const struct task *task = housekeeping->task;
  const PGresult *rows = housekeeping->rows;
  metric_add(task->steps, 1);
  metric_observe(task->seconds, (double)(clock_monotonic_us() - housekeeping->sent_us) / 1e6);
  if (outcome == DB_COMMITTED) {
    metric_add(task->rows, (double)db_get_int8(rows, 0, STEP_DONE));
    if (task->records) metric_add(task->records, (double)db_get_int8(rows, 0, STEP_RECORDS));
    if (task->bytes) metric_add(task->bytes, (double)db_get_int8(rows, 0, STEP_BYTES));
    housekeeping->options.on_committed(rows);
  } else if (outcome == DB_ROLLED_BACK) {
    metric_add(task->errors, 1);
    /* Serialization failures and lock timeouts are expected. */
    report_event(db_fault_is_conflict(failure->fault) ? REPORT_DEBUG : REPORT_ERROR,
                 "a housekeeping step failed", "task", task->name, "sqlstate", failure->sqlstate,
                 "reason", failure->message, NULL);
  }
}

static void note_plan(struct housekeeping *housekeeping, const PGresult *rows) {
  buffer_cut(&housekeeping->schedule, 0);
  buffer_append_slice(&housekeeping->schedule, db_get_bytes(rows, 0, PLAN_SCHEDULE));
  housekeeping->task = NULL;
  for (unsigned i = 0; i < housekeeping->task_count; i++) {
    struct task *task = &housekeeping->tasks[i];
    if (strcmp(task->name, PQgetvalue(rows, 0, PLAN_TASK)) == 0) housekeeping->task = task;
  }
  housekeeping->next = housekeeping->task ? STEP : CHECK;
  housekeeping->next_us = clock_monotonic_us() + db_get_int8(rows, 0, PLAN_WAIT_US);
}

/* A failed transaction has returned no plan, so another one asks for it. */
static void note_failed_plan(struct housekeeping *housekeeping, const struct db_failure *failure) {
  housekeeping->next = NOTE_FAILURE;
  housekeeping->next_us = clock_monotonic_us();
  if (housekeeping->statement == NOTE_FAILURE) {
    housekeeping->next_us += ERROR_PAUSE_US;
    return;
  }
  if (housekeeping->statement == CHECK) housekeeping->task = NULL;
  snprintf(housekeeping->sqlstate, sizeof housekeeping->sqlstate, "%s", failure->sqlstate);
}

/* No step runs until the leader has stored its settings. */
static void retry_listing(struct housekeeping *housekeeping, enum db_outcome outcome,
                          const struct db_failure *failure) {
  housekeeping->must_list = true;
  housekeeping->list_us = clock_monotonic_us() + ERROR_PAUSE_US;
  if (outcome != DB_ROLLED_BACK) return;
  report_event(REPORT_ERROR, "could not load the housekeeping tasks", "sqlstate", failure->sqlstate,
               "reason", failure->message, NULL);
}

static void housekeeping_on_done(struct db_batch *batch, enum db_outcome outcome,
                                 const struct db_failure *failure) {
  struct housekeeping *housekeeping = container_of(batch, struct housekeeping, batch);
  enum statement statement = housekeeping->statement;
  housekeeping->is_busy = false;
  if (statement == STEP) count_step(housekeeping, outcome, failure);
  if (outcome != DB_COMMITTED) {
    if (statement == LIST_TASKS) retry_listing(housekeeping, outcome, failure);
    if (is_plan(statement)) note_failed_plan(housekeeping, failure);
  } else if (statement == LIST_TASKS) {
    note_tasks(housekeeping, housekeeping->rows);
  } else if (is_plan(statement)) {
    if (statement == CHECK) housekeeping->clock_checked_us = housekeeping->sent_us;
    note_plan(housekeeping, housekeeping->rows);
  } else if (statement == LOCK) {
    note_lock(housekeeping, housekeeping->rows);
  }
  PQclear(housekeeping->rows);
  housekeeping->rows = NULL;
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
  housekeeping->holds_lock = housekeeping->must_list = false;
  metric_set(housekeeping->active, 0);
  if (!ready) return;
  housekeeping->sent_us = clock_monotonic_us() - IDLE_LOCK_INTERVAL_US;
  housekeeping_proceed(housekeeping);
}

/* ------------------------------------------------------------------ lifecycle */

static const double step_bounds[] = {0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.2, 0.5, 1, 5};

static void register_metrics(struct housekeeping *housekeeping) {
  housekeeping->active = metric_plain_gauge("pgcursus_housekeeping_active",
                                            "1 if this broker is the housekeeping leader.");
  housekeeping->steps = metric_counter("pgcursus_housekeeping_steps_total",
                                       "Housekeeping transactions.", "task", NULL);
  housekeeping->changed_rows = metric_counter(
      "pgcursus_housekeeping_rows_total", "Rows removed or changed by housekeeping.", "task", NULL);
  housekeeping->records = metric_counter("pgcursus_housekeeping_records_total",
                                         "Records removed by housekeeping.", "task", NULL);
  housekeeping->bytes =
      metric_counter("pgcursus_housekeeping_bytes_total",
                     "Payload and key bytes removed by housekeeping.", "task", NULL);
  housekeeping->errors =
      metric_counter("pgcursus_housekeeping_errors_total",
                     "Housekeeping transactions that failed and will be retried.", "task", NULL);
  housekeeping->seconds = metric_histogram("pgcursus_housekeeping_step_seconds",
                                           "Duration of housekeeping transactions.", "task", NULL,
                                           step_bounds, sizeof step_bounds / sizeof *step_bounds);
}

struct housekeeping *housekeeping_open(const struct housekeeping_options *options) {
  struct housekeeping *housekeeping = memory_allocate_zeroed(1, sizeof *housekeeping);
  housekeeping->options = *options;
  housekeeping->batch.on_result = housekeeping_on_result;
  housekeeping->batch.on_done = housekeeping_on_done;
  register_metrics(housekeeping);
  ev_timer_init(&housekeeping->timer, housekeeping_on_timer, 0., 0.);
  housekeeping->timer.data = housekeeping;
  const struct db_connection_options connection_options = {
      .database = options->database,
      .workload = DB_WORKLOAD_DEDICATED,
      .setup = setup,
      .statements = statements,
      .statement_count = sizeof statements / sizeof *statements,
      .response_timeout_ms = RESPONSE_TIMEOUT_MS,
      .on_state = housekeeping_on_state,
      .owner = housekeeping,
  };
  housekeeping->connection = db_connection_open(&connection_options);
  return housekeeping;
}

void housekeeping_set_config(struct housekeeping *housekeeping, const struct config *config) {
  housekeeping->options.config = config;
  housekeeping->must_list |= housekeeping->holds_lock;
  housekeeping_proceed(housekeeping);
}

void housekeeping_wake(struct housekeeping *housekeeping) {
  housekeeping->must_check = true;
  housekeeping_proceed(housekeeping);
}

bool housekeeping_is_active(const struct housekeeping *housekeeping) {
  return housekeeping->holds_lock;
}

void housekeeping_close(struct housekeeping *housekeeping) {
  housekeeping->closing = true;
  ev_timer_stop(housekeeping->options.database->loop, &housekeeping->timer);
  db_connection_close(housekeeping->connection);
  PQclear(housekeeping->rows);
  buffer_release(&housekeeping->settings);
  buffer_release(&housekeeping->schedule);
  free(housekeeping->tasks);
  free(housekeeping);
}
