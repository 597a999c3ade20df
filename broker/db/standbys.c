/* A session has one query in flight. Queries are sent only in standbys_dispatch(), never inside a
 * session's callback. */
#include "db/standbys.h"

#include <assert.h>
#include <ev.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/deferred.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/worker.h"
#include "db/connect.h"
#include "db/database.h"
#include "db/hosts.h"
#include "db/session.h"

/* After a failure a standby rests for a second, plus a multiple of the time that the query took.
 * A standby that keeps timing out therefore delays readers for only a fraction of their time. */
#define REST_US 1000000
#define REST_FACTOR 4

#define RETRY_SECONDS 1.0
#define RETRY_MAX_TICKS 8u /* the longest backoff, in multiples of RETRY_SECONDS */

const char *const standby_result_names[STANDBY_RESULT_COUNT] = {
    [STANDBY_SERVED] = "served",
    [STANDBY_CHANGED] = "changed",
    [STANDBY_BEHIND] = "behind",
    [STANDBY_OTHER_EPOCH] = "other_epoch",
    [STANDBY_PROMOTED] = "promoted",
    [STANDBY_CONFLICT] = "conflict",
    [STANDBY_NO_RESPONSE] = "no_response",
    [STANDBY_ERROR] = "error",
    [STANDBY_BUSY] = "busy",
    [STANDBY_UNAVAILABLE] = "unavailable",
};

/* On a standby only recovery takes conflicting locks, and it keeps them while it is paused. */
static const char *const setup[] = {"SET lock_timeout = 100", NULL};

struct standby {
  struct standbys *standbys;
  char *address;
  struct database database; /* leads its sessions to this host */
  struct db_session_options options;
  struct db_session **sessions;
  char *error; /* why it is disconnected; NULL before the first attempt and while connected */
  unsigned backoff_ticks, ticks_left;
  int64_t rests_until_us;
  enum standby_result last_failure;
  uint64_t last_turn;
  struct metric_series *connections, *lag_records, *reads[STANDBY_BUSY];
};

struct standbys {
  struct standbys_options options;
  char *conninfo;
  struct db_sender sender;
  struct worker_pool *connect_workers, *bulk_workers;
  struct standby *list;
  unsigned count;
  struct standby_query *queue; /* oldest first */
  uint64_t turns;
  struct deferred deferred;
  ev_timer retry_timer;
  bool is_stopped;
  int64_t totals[STANDBY_RESULT_COUNT];
  struct metric_series *unsent[STANDBY_RESULT_COUNT]; /* from STANDBY_BUSY on */
};

/* ------------------------------------------------------------------ states */

static unsigned count_connected(const struct standby *standby) {
  unsigned count = 0;
  for (unsigned i = 0; standby->sessions && i < standby->standbys->options.connections; i++) {
    enum db_connection_state state = db_session_state(standby->sessions[i]);
    count += state == DB_READY || state == DB_BULK;
  }
  return count;
}

static bool is_usable(const struct standby *standby) {
  return !standby->standbys->is_stopped && count_connected(standby) > 0 &&
         standby->rests_until_us <= clock_monotonic_us();
}

bool standbys_are_usable(const struct standbys *standbys) {
  for (unsigned i = 0; i < standbys->count; i++) {
    if (is_usable(&standbys->list[i])) return true;
  }
  return false;
}

static bool is_primary(const struct standby *standby) {
  return standby->error && strcmp(standby->error, db_host_is_primary) == 0;
}

bool standbys_describe(const struct standbys *standbys, unsigned number,
                       struct standby_status *status) {
  if (number >= standbys->count) return false;
  const struct standby *standby = &standbys->list[number];
  *status =
      (struct standby_status){.address = standby->address,
                              .state = "ready",
                              .reason = "",
                              .connections = count_connected(standby),
                              .lag_records = (int64_t)metric_value(standby->lag_records),
                              .served = (int64_t)metric_value(standby->reads[STANDBY_SERVED])};
  for (unsigned i = STANDBY_SERVED + 1; i < STANDBY_BUSY; i++) {
    status->failed += (int64_t)metric_value(standby->reads[i]);
  }
  if (status->connections == 0) {
    status->state = is_primary(standby) ? "primary" : "unavailable";
    if (standby->error && !is_primary(standby)) status->reason = standby->error;
  } else if (!is_usable(standby)) {
    status->state = "resting";
    status->reason = standby_result_names[standby->last_failure];
  }
  return true;
}

int64_t standbys_total(const struct standbys *standbys, enum standby_result result) {
  return standbys->totals[result];
}

/* ------------------------------------------------------------------ queries */

static void standbys_schedule(struct standbys *standbys) {
  if (standbys->queue && !standbys->is_stopped) deferred_schedule(&standbys->deferred);
}

static enum standby_result result_of_failure(enum db_outcome outcome,
                                             const struct db_failure *failure) {
  if (db_fault_is_conflict(failure->fault)) return STANDBY_CONFLICT;
  bool is_silent = outcome == DB_UNKNOWN || failure->fault == DB_FAULT_TRANSIENT ||
                   failure->fault == DB_FAULT_UNAVAILABLE || failure->fault == DB_FAULT_LOST;
  return is_silent ? STANDBY_NO_RESPONSE : STANDBY_ERROR;
}

static void standby_on_query_done(struct db_batch *batch, enum db_outcome outcome,
                                  const struct db_failure *failure) {
  struct standby_query *query = container_of(batch, struct standby_query, batch);
  struct standby *standby = query->standby;
  int64_t lag_records = -1, now_us = clock_monotonic_us();
  enum standby_result result = outcome == DB_COMMITTED ? query->check(query, &lag_records)
                                                       : result_of_failure(outcome, failure);
  assert(result < STANDBY_BUSY);
  if (lag_records >= 0) metric_set(standby->lag_records, (double)lag_records);
  metric_add(standby->reads[result], 1);
  standby->standbys->totals[result]++;
  if (result != STANDBY_SERVED && result != STANDBY_CHANGED) {
    int64_t until_us = now_us + REST_US + REST_FACTOR * (now_us - query->since_us);
    if (until_us > standby->rests_until_us) standby->rests_until_us = until_us;
    standby->last_failure = result;
  }
  if (result == STANDBY_ERROR && outcome != DB_COMMITTED) {
    report_event(REPORT_WARN, "a query failed on a standby", "standby", standby->address, "reason",
                 failure->message, NULL);
  }
  query->on_done(query, result);
}

static void count_unsent(struct standbys *standbys, enum standby_result result) {
  metric_add(standbys->unsent[result], 1);
  standbys->totals[result]++;
}

void standbys_count_unavailable(struct standbys *standbys) {
  count_unsent(standbys, STANDBY_UNAVAILABLE);
}

static void reject_oldest(struct standbys *standbys, enum standby_result result) {
  struct standby_query *query = standbys->queue;
  DL_DELETE(standbys->queue, query);
  count_unsent(standbys, result);
  query->on_done(query, result);
}

static struct db_session *find_free_session(const struct standby *standby) {
  for (unsigned i = 0; i < standby->standbys->options.connections; i++) {
    struct db_session *session = standby->sessions[i];
    if (db_session_can_send(session) && !db_session_is_busy(session)) return session;
  }
  return NULL;
}

/* Returns false if no usable standby has a free session. */
static bool send_oldest(struct standbys *standbys) {
  struct standby *chosen = NULL;
  for (unsigned i = 0; i < standbys->count; i++) {
    struct standby *standby = &standbys->list[i];
    if (!is_usable(standby) || find_free_session(standby) == NULL) continue;
    if (chosen == NULL || standby->last_turn < chosen->last_turn) chosen = standby;
  }
  if (chosen == NULL) return false;
  struct standby_query *query = standbys->queue;
  DL_DELETE(standbys->queue, query);
  chosen->last_turn = ++standbys->turns;
  query->standby = chosen;
  query->since_us = clock_monotonic_us();
  query->batch.on_done = standby_on_query_done;
  db_session_send(find_free_session(chosen), &standbys->sender, &query->batch, &query->call, 1);
  return true;
}

/* The queue needs no timer: queries wait only behind others, which end within the timeout. */
static void standbys_dispatch(void *owner) {
  struct standbys *standbys = owner;
  while (standbys->queue) {
    if (!standbys_are_usable(standbys)) {
      reject_oldest(standbys, STANDBY_UNAVAILABLE);
    } else if (!send_oldest(standbys)) {
      int64_t waited_us = clock_monotonic_us() - standbys->queue->since_us;
      if (waited_us < standbys->options.timeout_ms * 1000) return;
      reject_oldest(standbys, STANDBY_BUSY);
    }
  }
}

void standbys_submit(struct standbys *standbys, struct standby_query *query) {
  assert(!standbys->is_stopped);
  query->since_us = clock_monotonic_us();
  DL_APPEND(standbys->queue, query);
  standbys_schedule(standbys);
}

/* ------------------------------------------------------------------ connecting */

static void standby_on_state(void *owner, bool ready, const char *reason) {
  struct standby *standby = owner;
  unsigned connected = count_connected(standby);
  bool was_connected = metric_value(standby->connections) > 0;
  metric_set(standby->connections, connected);
  standbys_schedule(standby->standbys);
  if (standby->standbys->is_stopped) return;
  bool is_change = was_connected || standby->error == NULL || is_primary(standby);
  free(standby->error);
  standby->error = connected ? NULL : memory_copy_text(reason);
  if (ready && !was_connected) {
    standby->backoff_ticks = standby->ticks_left = 0;
    report_event(REPORT_INFO, "connected to a standby", "standby", standby->address, NULL);
  } else if (connected == 0 && is_change && !is_primary(standby)) {
    report_event(REPORT_WARN, "a standby is unavailable for reads", "standby", standby->address,
                 "reason", reason, NULL);
  }
}

static void standby_on_progress(void *owner) {
  standbys_schedule(((struct standby *)owner)->standbys);
}

static void standby_connect(struct standby *standby) {
  bool has_started = false;
  for (unsigned i = 0; i < standby->standbys->options.connections; i++) {
    if (!db_session_needs_connect(standby->sessions[i])) continue;
    db_session_connect(standby->sessions[i]);
    has_started = true;
  }
  if (!has_started) return;
  standby->ticks_left = standby->backoff_ticks;
  standby->backoff_ticks = 2 * standby->backoff_ticks + 1;
  if (standby->backoff_ticks >= RETRY_MAX_TICKS) standby->backoff_ticks = RETRY_MAX_TICKS - 1;
}

static void standbys_on_retry_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct standbys *standbys = timer->data;
  (void)loop;
  (void)events;
  for (unsigned i = 0; i < standbys->count; i++) {
    struct standby *standby = &standbys->list[i];
    if (standby->ticks_left > 0) {
      standby->ticks_left--;
    } else {
      standby_connect(standby);
    }
  }
}

void standbys_connect(struct standbys *standbys) {
  if (standbys->is_stopped) return;
  for (unsigned i = 0; i < standbys->count; i++) {
    standbys->list[i].backoff_ticks = 0;
    standby_connect(&standbys->list[i]);
  }
  ev_timer_again(standbys->options.database->loop, &standbys->retry_timer);
}

/* ------------------------------------------------------------------ lifecycle */

static void register_metrics(struct standbys *standbys) {
  struct metric *reads = metric_counter(
      "pgcursus_standby_reads_total",
      "Catch-up reads by standby and result. Any result but \"served\" is the reason why the "
      "primary served the read instead.",
      "standby", "result");
  struct metric *connections = metric_gauge(
      "pgcursus_standby_connections",
      "Open connections to a host for standby reads; 0 for the primary.", "standby", NULL);
  struct metric *lag_records = metric_gauge(
      "pgcursus_standby_lag_records",
      "Records that the standby lacked, in the partition of its latest read.", "standby", NULL);
  for (unsigned result = STANDBY_BUSY; result < STANDBY_RESULT_COUNT; result++) {
    standbys->unsent[result] = metric_with(reads, "none", standby_result_names[result]);
  }
  for (unsigned i = 0; i < standbys->count; i++) {
    struct standby *standby = &standbys->list[i];
    standby->connections = metric_with(connections, standby->address, NULL);
    standby->lag_records = metric_with(lag_records, standby->address, NULL);
    for (unsigned result = 0; result < STANDBY_BUSY; result++) {
      standby->reads[result] = metric_with(reads, standby->address, standby_result_names[result]);
    }
  }
}

/* A host that is listed twice gets one entry. */
static void add_hosts(struct standbys *standbys) {
  char *address;
  for (unsigned number = 0; (address = db_hosts_label(standbys->conninfo, number)); number++) {
    unsigned i = 0;
    while (i < standbys->count && strcmp(standbys->list[i].address, address) != 0) i++;
    if (i < standbys->count) {
      free(address);
      continue;
    }
    standbys->list =
        memory_resize(standbys->list, array_bytes(++standbys->count, sizeof *standbys->list));
    standbys->list[i] = (struct standby){
        .standbys = standbys, .address = address, .database = *standbys->options.database};
    standbys->list[i].database.standby_host = number;
  }
}

static void create_sessions(struct standby *standby) {
  const struct standbys *standbys = standby->standbys;
  standby->database.is_standby = true;
  standby->database.conninfo = standbys->conninfo;
  standby->database.connect_workers = standbys->connect_workers;
  standby->database.bulk_workers = standbys->bulk_workers;
  standby->database.statement_timeout_ms = standbys->options.timeout_ms;
  standby->database.pool = NULL;
  standby->options =
      (struct db_session_options){.database = &standby->database,
                                  .setup = setup,
                                  .statements = standbys->options.statements,
                                  .statement_count = standbys->options.statement_count,
                                  .on_state = standby_on_state,
                                  .on_progress = standby_on_progress,
                                  .owner = standby};
  standby->sessions =
      memory_allocate_zeroed(standbys->options.connections, sizeof *standby->sessions);
  for (unsigned i = 0; i < standbys->options.connections; i++) {
    standby->sessions[i] = db_session_create(&standby->options);
  }
}

unsigned standbys_session_count(const struct standbys *standbys) {
  return standbys->count * standbys->options.connections;
}

struct standbys *standbys_open(const struct standbys_options *options) {
  struct standbys *standbys = memory_allocate_zeroed(1, sizeof *standbys);
  struct ev_loop *loop = options->database->loop;
  standbys->options = *options;
  standbys->conninfo = memory_copy_text(options->conninfo);
  standbys->sender = (struct db_sender){.statements = options->statements,
                                        .response_timeout_ms = options->timeout_ms};
  deferred_init(&standbys->deferred, loop, standbys_dispatch, standbys);
  ev_timer_init(&standbys->retry_timer, standbys_on_retry_timer, 0., RETRY_SECONDS);
  standbys->retry_timer.data = standbys;
  add_hosts(standbys);
  standbys->connect_workers = worker_pool_start(loop, standbys_session_count(standbys));
  standbys->bulk_workers = worker_pool_start(loop, standbys_session_count(standbys));
  if (standbys->connect_workers == NULL || standbys->bulk_workers == NULL) {
    standbys_stop(standbys);
    standbys_free(standbys);
    return NULL;
  }
  register_metrics(standbys);
  for (unsigned i = 0; i < standbys->count; i++) create_sessions(&standbys->list[i]);
  return standbys;
}

void standbys_stop(struct standbys *standbys) {
  if (standbys == NULL) return;
  standbys->is_stopped = true;
  deferred_stop(&standbys->deferred);
  ev_timer_stop(standbys->options.database->loop, &standbys->retry_timer);
  /* In this order, because a session whose transfer is aborted starts to reconnect. */
  if (standbys->bulk_workers) worker_pool_stop(standbys->bulk_workers);
  if (standbys->connect_workers) worker_pool_stop(standbys->connect_workers);
  for (unsigned i = 0; i < standbys->count; i++) {
    struct db_session **sessions = standbys->list[i].sessions;
    standbys->list[i].sessions = NULL;
    for (unsigned k = 0; sessions && k < standbys->options.connections; k++) {
      db_session_close(sessions[k]);
    }
    free(sessions);
  }
  while (standbys->queue) reject_oldest(standbys, STANDBY_UNAVAILABLE);
}

void standbys_free(struct standbys *standbys) {
  if (standbys == NULL) return;
  assert(standbys->is_stopped);
  for (unsigned i = 0; i < standbys->count; i++) {
    free(standbys->list[i].address);
    free(standbys->list[i].error);
  }
  free(standbys->list);
  free(standbys->conninfo);
  free(standbys);
}
