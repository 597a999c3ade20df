/* Leader election and task scheduling. The tasks are defined in housekeeping_tasks(). */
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

#define LOCK_INTERVAL_US 1000000      /* bounds the failover time */
#define PING_INTERVAL_US 1000000      /* bounds the time until a dormant task wakes up */
#define IDLE_PING_INTERVAL_US 3000000 /* well below idle_session_timeout */
#define IDLE_LOCK_INTERVAL_US 3000000
#define IDLE_LATE_FACTOR 12 /* multiplies the interval of a task that may be late */
#define RESPONSE_TIMEOUT_MS 15000
#define PAUSE_FACTOR 3 /* steps take at most a quarter of the time, unless a task is behind */
#define PAUSE_MIN_US 5000
#define PAUSE_MAX_US 1000000
#define CONFLICT_PAUSE_US 200000
#define MIN_DUE_US 250000 /* also for overdue work that a step had to skip */
#define ERROR_PAUSE_US 1000000

/* A step gives up quickly on a lock, because producers may be waiting for the locks that it holds.
 * The idle timeout takes leadership away from a frozen broker. */
static const char *const setup[] = {"SET statement_timeout = '10s'", "SET lock_timeout = '150ms'",
                                    "SET idle_session_timeout = '10s'", NULL};

enum statement {
  LOCK,
  PING,
  STORE_SETTINGS,
  LIST_TASKS,
  SET_SERIALIZABLE,
  STEP,
  CHECK_CLOCK,
  REPORT_FULL_DISK
};

static const struct db_statement statements[] = {
    [LOCK] = {"housekeeping_lock", "SELECT pg_try_advisory_lock(" DB_HOUSEKEEPING_LOCK ")", {0}},
    [PING] = {"housekeeping_ping", "SELECT pgcursus_internal.dormant_housekeeping_tasks()", {0}},
    [STORE_SETTINGS] = {"housekeeping_settings",
                        "SELECT pgcursus_internal.store_housekeeping_settings($1::jsonb)",
                        {DB_TEXT}},
    [LIST_TASKS] = {"housekeeping_tasks",
                    "SELECT name, interval_ms, 'serializable' = ANY (flags), "
                    "'may_be_late' = ANY (flags), 'counts_removed' = ANY (flags) "
                    "FROM pgcursus_internal.housekeeping_tasks()",
                    {0}},
    /* Applies only to the current transaction. */
    [SET_SERIALIZABLE] = {"housekeeping_serializable",
                          "SET transaction_isolation = 'serializable'",
                          {0}},
    [STEP] = {"housekeeping_step",
              "SELECT done, more, records, bytes, due_ms, is_behind, aborted_id, abort_reason, "
              "connector FROM pgcursus_internal.run_housekeeping_task($1)",
              {DB_TEXT}},
    [CHECK_CLOCK] = {"housekeeping_clock", "SELECT pgcursus_internal.check_clock($1)", {DB_INT8}},
    [REPORT_FULL_DISK] = {"housekeeping_full_disk",
                          "SELECT pgcursus_internal.report_failed_write('" DB_DISK_FULL
                          "', encode($1, 'escape'))",
                          {DB_BYTEA}},
};

enum { TASK_NAME, TASK_INTERVAL_MS, TASK_IS_SERIALIZABLE, TASK_MAY_BE_LATE, TASK_COUNTS_REMOVED };
enum { STEP_DONE, STEP_MORE, STEP_RECORDS, STEP_BYTES, STEP_DUE_MS, STEP_IS_BEHIND };

struct task {
  char name[64];
  int64_t interval_us;
  bool is_serializable, may_be_late;
  int64_t due_us;
  int64_t idle_due_us; /* applies instead while the broker is idle */
  bool is_dormant;     /* according to the last ping */
  bool is_behind;      /* according to its last step; it then runs in the pauses too */
  struct metric_series *steps, *rows, *errors, *seconds;
  struct metric_series *records, *bytes; /* NULL unless the task counts them */
};

struct housekeeping {
  struct db_batch batch;
  struct housekeeping_options options;
  struct db_connection *connection;
  struct task *tasks;
  unsigned task_count;
  bool must_list; /* the tasks must be read, after the leader has stored its settings */
  bool is_busy;
  enum statement statement; /* the last one of the transaction in flight */
  bool holds_lock;
  bool was_reported_lost;
  bool closing;
  int64_t sent_us; /* time of the last statement, apart from reports */
  int64_t pinged_us;
  int64_t reported_us; /* when `failed_write` was sent */
  char failed_write[DB_HEALTH_TEXT_SIZE];
  int64_t pause_until_us;
  ev_timer timer;
  struct db_call calls[2];
  struct db_parameter parameter;
  union db_scalar scalar;   /* of `parameter` */
  int64_t clock_checked_us; /* when the last successful ping was sent; 0: never */
  struct buffer settings;   /* as JSON */
  struct task *running;
  PGresult *rows; /* of `statement`; applied once it commits */
  struct metric_series *active;
  struct metric *steps, *changed_rows, *records, *bytes, *errors, *seconds;
};

/* ------------------------------------------------------------------ sending */

/* Sends one transaction: `statement`, after `first` if that is another one. */
static void housekeeping_send(struct housekeeping *housekeeping, enum statement first,
                              enum statement statement) {
  housekeeping->is_busy = true;
  housekeeping->statement = statement;
  if (statement != REPORT_FULL_DISK) housekeeping->sent_us = clock_monotonic_us();
  housekeeping->calls[0] = (struct db_call){first, &housekeeping->parameter};
  housekeeping->calls[1] = (struct db_call){statement, &housekeeping->parameter};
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

static void start_step(struct housekeeping *housekeeping, struct task *task) {
  housekeeping->running = task;
  housekeeping->parameter = db_bytes(slice_text(task->name));
  housekeeping_send(housekeeping, task->is_serializable ? SET_SERIALIZABLE : STEP, STEP);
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

/* ------------------------------------------------------------------ scheduling */

static void wait_until(struct housekeeping *housekeeping, int64_t when_us, int64_t now_us) {
  double seconds = when_us > now_us ? (double)(when_us - now_us) / 1e6 : 0.;
  ev_timer_stop(housekeeping->options.database->loop, &housekeeping->timer);
  ev_timer_set(&housekeeping->timer, seconds, 0.);
  ev_timer_start(housekeeping->options.database->loop, &housekeeping->timer);
}

static int64_t due_us(const struct housekeeping *housekeeping, const struct task *task) {
  if (task->is_dormant) return INT64_MAX;
  return db_health_is_idle(housekeeping->options.database->health) ? task->idle_due_us
                                                                   : task->due_us;
}

static struct task *most_overdue(struct housekeeping *housekeeping) {
  struct task *first = NULL;
  for (unsigned i = 0; i < housekeeping->task_count; i++) {
    struct task *task = &housekeeping->tasks[i];
    if (first == NULL || due_us(housekeeping, task) < due_us(housekeeping, first)) first = task;
  }
  return first;
}

static struct task *find_task_behind(struct housekeeping *housekeeping) {
  for (unsigned i = 0; i < housekeeping->task_count; i++) {
    if (housekeeping->tasks[i].is_behind) return &housekeeping->tasks[i];
  }
  return NULL;
}

static void send_ping(struct housekeeping *housekeeping, int64_t now_us) {
  housekeeping->pinged_us = now_us;
  for (unsigned i = 0; i < housekeeping->task_count; i++) housekeeping->tasks[i].is_dormant = false;
  int64_t elapsed_us = housekeeping->clock_checked_us ? now_us - housekeeping->clock_checked_us : 0;
  housekeeping->parameter = db_int8(&housekeeping->scalar, elapsed_us / 1000);
  housekeeping_send(housekeeping, CHECK_CLOCK, PING);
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
    if (now >= housekeeping->pause_until_us) {
      list_tasks(housekeeping);
    } else {
      wait_until(housekeeping, housekeeping->pause_until_us, now);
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
  struct task *task = most_overdue(housekeeping);
  int64_t ping_us = housekeeping->pinged_us +
                    (db_health_is_idle(health) ? IDLE_PING_INTERVAL_US : PING_INTERVAL_US);
  int64_t step_us = task ? due_us(housekeeping, task) : INT64_MAX;
  if (step_us < housekeeping->pause_until_us) step_us = housekeeping->pause_until_us;
  struct task *behind = find_task_behind(housekeeping);
  if (ping_us <= now) {
    send_ping(housekeeping, now);
  } else if (step_us <= now) {
    start_step(housekeeping, task);
  } else if (behind) {
    start_step(housekeeping, behind);
  } else {
    wait_until(housekeeping, step_us < ping_us ? step_us : ping_us, now);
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

/* Replaces the tasks. All of them are due. */
static void note_tasks(struct housekeeping *housekeeping, const PGresult *rows) {
  int64_t now = clock_monotonic_us();
  housekeeping->pinged_us = now;
  free(housekeeping->tasks);
  housekeeping->task_count = (unsigned)PQntuples(rows);
  housekeeping->tasks = memory_allocate_zeroed(housekeeping->task_count, sizeof(struct task));
  for (int row = 0; row < PQntuples(rows); row++) {
    struct task *task = &housekeeping->tasks[row];
    snprintf(task->name, sizeof task->name, "%s", PQgetvalue(rows, row, TASK_NAME));
    task->interval_us = db_get_int8(rows, row, TASK_INTERVAL_MS) * 1000;
    task->is_serializable = db_get_bool(rows, row, TASK_IS_SERIALIZABLE);
    task->may_be_late = db_get_bool(rows, row, TASK_MAY_BE_LATE);
    task->due_us = task->idle_due_us = now;
    task->steps = metric_with(housekeeping->steps, task->name, NULL);
    task->rows = metric_with(housekeeping->changed_rows, task->name, NULL);
    task->errors = metric_with(housekeeping->errors, task->name, NULL);
    task->seconds = metric_with(housekeeping->seconds, task->name, NULL);
    if (!db_get_bool(rows, row, TASK_COUNTS_REMOVED)) continue;
    task->records = metric_with(housekeeping->records, task->name, NULL);
    task->bytes = metric_with(housekeeping->bytes, task->name, NULL);
  }
}

static void note_dormant_tasks(struct housekeeping *housekeeping, const PGresult *names) {
  for (int row = 0; row < PQntuples(names); row++) {
    for (unsigned i = 0; i < housekeeping->task_count; i++) {
      struct task *task = &housekeeping->tasks[i];
      if (strcmp(task->name, PQgetvalue(names, row, 0)) == 0) task->is_dormant = true;
    }
  }
}

/* Counts a failed step, and returns the delay before it is retried. */
static int64_t note_failed_step(const struct task *task, enum db_outcome outcome,
                                const struct db_failure *failure) {
  /* Serialization failures and lock timeouts are expected. */
  bool conflict = db_fault_is_conflict(failure->fault);
  if (outcome == DB_ROLLED_BACK) {
    metric_add(task->errors, 1);
    report_event(conflict ? REPORT_DEBUG : REPORT_ERROR, "a housekeeping step failed", "task",
                 task->name, "sqlstate", failure->sqlstate, "reason", failure->message, NULL);
  }
  if (conflict) return (int64_t)(CONFLICT_PAUSE_US * (0.5 + drand48()));
  return task->interval_us > ERROR_PAUSE_US ? task->interval_us : ERROR_PAUSE_US;
}

/* Counts a committed step, and returns the delay before the next one if no work remains. */
static int64_t note_committed_step(const struct task *task, const PGresult *rows) {
  metric_add(task->rows, (double)db_get_int8(rows, 0, STEP_DONE));
  if (task->records) metric_add(task->records, (double)db_get_int8(rows, 0, STEP_RECORDS));
  if (task->bytes) metric_add(task->bytes, (double)db_get_int8(rows, 0, STEP_BYTES));
  if (db_is_null(rows, 0, STEP_DUE_MS)) return task->interval_us;
  int64_t delay_us = db_get_int8(rows, 0, STEP_DUE_MS) * 1000;
  if (delay_us < MIN_DUE_US) delay_us = MIN_DUE_US;
  return delay_us < task->interval_us ? delay_us : task->interval_us;
}

static void finish_step(struct housekeeping *housekeeping, enum db_outcome outcome,
                        const struct db_failure *failure) {
  struct task *task = housekeeping->running;
  const PGresult *rows = housekeeping->rows;
  int64_t now = clock_monotonic_us();
  int64_t took = now - housekeeping->sent_us;
  int64_t pause_us = took * PAUSE_FACTOR;
  if (pause_us < PAUSE_MIN_US) pause_us = PAUSE_MIN_US;
  if (pause_us > PAUSE_MAX_US) pause_us = PAUSE_MAX_US;
  metric_add(task->steps, 1);
  metric_observe(task->seconds, (double)took / 1e6);
  task->is_behind = outcome == DB_COMMITTED && db_get_bool(rows, 0, STEP_IS_BEHIND);
  if (task->is_behind) pause_us = 0;
  bool is_late = false;
  if (outcome != DB_COMMITTED) {
    task->due_us = now + note_failed_step(task, outcome, failure);
  } else {
    int64_t delay_us = note_committed_step(task, rows);
    housekeeping->options.on_committed(rows);
    /* If work remains, the task is due again after the pause. Tasks that are due earlier run
     * first. */
    bool is_more = db_get_bool(rows, 0, STEP_MORE);
    task->due_us = now + (is_more ? pause_us : delay_us);
    is_late = task->may_be_late && !is_more && db_get_int8(rows, 0, STEP_DONE) == 0;
  }
  task->idle_due_us = is_late ? now + IDLE_LATE_FACTOR * task->interval_us : task->due_us;
  if (!task->is_behind) housekeeping->pause_until_us = now + pause_us;
  housekeeping->running = NULL;
}

/* No step runs until the leader has stored its settings. */
static void retry_listing(struct housekeeping *housekeeping, enum db_outcome outcome,
                          const struct db_failure *failure) {
  housekeeping->must_list = true;
  housekeeping->pause_until_us = clock_monotonic_us() + ERROR_PAUSE_US;
  if (outcome != DB_ROLLED_BACK) return;
  report_event(REPORT_ERROR, "could not load the housekeeping tasks", "sqlstate", failure->sqlstate,
               "reason", failure->message, NULL);
}

static void housekeeping_on_done(struct db_batch *batch, enum db_outcome outcome,
                                 const struct db_failure *failure) {
  struct housekeeping *housekeeping = container_of(batch, struct housekeeping, batch);
  enum statement statement = housekeeping->statement;
  housekeeping->is_busy = false;
  if (statement == STEP) {
    finish_step(housekeeping, outcome, failure);
  } else if (outcome != DB_COMMITTED) {
    if (statement == LIST_TASKS) retry_listing(housekeeping, outcome, failure);
  } else if (statement == LIST_TASKS) {
    note_tasks(housekeeping, housekeeping->rows);
  } else if (statement == PING) {
    housekeeping->clock_checked_us = housekeeping->sent_us;
    note_dormant_tasks(housekeeping, housekeeping->rows);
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
  housekeeping->pinged_us = 0;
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
  free(housekeeping->tasks);
  free(housekeeping);
}
