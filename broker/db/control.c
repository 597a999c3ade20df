/* Runs control-plane calls on one small connection pool per isolation level. */
#include "db/control.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/array.h"

/* Linker-defined bounds of the section that CONTROL_STATEMENT fills. */
extern const struct control_statement first_statement[] __asm__("__start_control_statements");
extern const struct control_statement end_of_statements[] __asm__("__stop_control_statements");

CONTROL_STATEMENT(control_barrier, .base.sql = "SELECT", .isolation = CONTROL_READ_COMMITTED,
                  .is_repeatable = true);
static CONTROL_STATEMENT(begin_durable_change,
                         .base.sql = "SELECT pgcursus_internal.begin_durable_change()");
static CONTROL_STATEMENT(set_client,
                         .base.sql = "SELECT pgcursus_internal.set_client($1,$2,$3,$4,$5)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT});
static CONTROL_STATEMENT(client_audit_events,
                         .base.sql = "SELECT * FROM pgcursus_internal.client_audit_events()");

#define BATCH_CALLS_MAX (3 * CONTROL_BATCH_MAX + 2)

/* The calls in one transaction, usually just one. Calls that declare their locks can share a batch,
 * because all locks are then acquired up front in the global lock order. */
struct control_batch {
  struct db_batch sent;
  struct control_pool *pool;
  struct db_connection *connection;
  struct control_batch *prev, *next; /* in pool->running */
  unsigned count;
  struct control_call *members[CONTROL_BATCH_MAX];
  /* The members' calls, optionally preceded by begin_durable_change and the lock statement. A call
   * with a client follows set_client and, if it is audited, precedes client_audit_events. */
  struct db_call calls[BATCH_CALLS_MAX];
  PGresult **results[BATCH_CALLS_MAX]; /* where each call's rows are kept, or NULL */
  unsigned call_count;
  bool is_durable; /* its commit waits for the synchronous standbys */
  /* The error of a single-call batch, held until control_confirm_rejection() completes. */
  char *error_code, *error_detail;
  struct db_array locks[CONTROL_LOCK_KINDS];
  struct db_parameter lock_parameters[CONTROL_LOCK_KINDS];
};

struct control_pool {
  struct control_pool *bypass; /* see control_on_backlog(); may be NULL */
  struct db_queue *queue;
  unsigned connections;
  const char *setup[3];
  char lock_timeout[64];         /* a statement of `setup` */
  struct control_batch *running; /* utlist */
  struct metric_series *retries_total;
};

/* The pool after those of the isolation levels is the bypass of CONTROL_READ_COMMITTED. */
enum { URGENT_POOL = CONTROL_ISOLATIONS, POOL_COUNT };

struct control {
  struct control_pool pools[POOL_COUNT];
  struct db_statement *statements;
};

static void control_finish_call(struct control_call *call, enum control_status status,
                                const char *code, const char *detail) {
  if (call->maybe_done && status != CONTROL_OK) {
    status = CONTROL_UNKNOWN;
    code = CONTROL_RESPONSE_LOST;
    detail = NULL;
  }
  PGresult *rows = call->rows, *audit_rows = call->audit_rows;
  call->rows = call->audit_rows = NULL;
  const struct control_result result = {.status = status,
                                        .rows = rows,
                                        .code = code ? code : "",
                                        .detail = detail ? detail : "",
                                        .audit_rows = audit_rows};
  bool keeps_rows = call->keeps_rows;
  call->on_done(call, &result);
  if (!keeps_rows) PQclear(rows);
  PQclear(audit_rows);
}

/* ------------------------------------------------------------------ sending */

static struct slice control_parameter(const struct control_call *call, unsigned index) {
  return slice_of(call->parameters[index].data, (size_t)call->parameters[index].length);
}

/* True if an exclusive call conflicts with another running batch. Calls within one batch are
 * already sequential. */
static bool control_must_wait(const struct control_batch *batch, const struct control_call *call) {
  const struct control_batch *running;
  if (!call->statement->is_exclusive) return false;
  DL_FOREACH(batch->pool->running, running) {
    if (running == batch) continue;
    for (unsigned i = 0; i < running->count; i++) {
      const struct control_call *other = running->members[i];
      if (other->statement->is_exclusive &&
          slice_equals(control_parameter(other, 0), control_parameter(call, 0))) {
        return true;
      }
    }
  }
  return false;
}

/* Takes the first runnable call and, if it can share a transaction, other calls that can. */
static void control_choose_calls(struct control_batch *batch) {
  struct db_queue *queue = batch->pool->queue;
  struct db_queue_item *queued = db_queue_next(queue, NULL), *next;
  for (; queued && batch->count < CONTROL_BATCH_MAX; queued = next) {
    struct control_call *call = container_of(queued, struct control_call, queued);
    bool shares = call->statement->lock && !call->runs_alone;
    next = db_queue_next(queue, queued);
    if ((batch->count > 0 && !shares) || control_must_wait(batch, call)) continue;
    db_queue_take(queue, queued);
    if (call->is_abandoned && call->is_abandoned(call)) {
      queued->deadline_us = 0; /* the queue ends it later, outside this callback */
      db_queue_retry(queue, queued);
      continue;
    }
    batch->members[batch->count++] = call;
    if (!shares) break;
  }
}

static void control_add_call(struct control_batch *batch, const struct control_statement *statement,
                             const struct db_parameter *parameters, PGresult **result) {
  assert(batch->call_count < BATCH_CALLS_MAX);
  batch->results[batch->call_count] = result;
  batch->calls[batch->call_count++] = (struct db_call){
      .statement = (unsigned)(statement - first_statement), .parameters = parameters};
}

static void control_encode_locks(struct control_batch *batch) {
  for (unsigned kind = 0; kind < CONTROL_LOCK_KINDS; kind++) {
    db_array_begin(&batch->locks[kind], DB_TEXT);
    for (unsigned i = 0; i < batch->count; i++) {
      unsigned parameter = batch->members[i]->statement->locks[kind];
      if (parameter == 0) continue;
      db_array_add_bytes(&batch->locks[kind], control_parameter(batch->members[i], parameter - 1));
    }
    batch->lock_parameters[kind] = db_array_parameter(&batch->locks[kind]);
  }
  control_add_call(batch, batch->members[0]->statement->lock, batch->lock_parameters, NULL);
}

/* Appends the rows of `result` to `*rows`. False if libpq is out of memory. */
static bool control_append_rows(PGresult **rows, const PGresult *result) {
  if (*rows == NULL) *rows = PQcopyResult(result, PG_COPYRES_ATTRS);
  if (*rows == NULL) return false;
  for (int row = 0; row < PQntuples(result); row++) {
    int target = PQntuples(*rows);
    for (int column = 0; column < PQnfields(result); column++) {
      int length = PQgetisnull(result, row, column) ? -1 : PQgetlength(result, row, column);
      if (!PQsetvalue(*rows, target, column, PQgetvalue(result, row, column), length)) return false;
    }
  }
  return true;
}

static void control_discard_rows(struct control_call *call) {
  PQclear(call->rows);
  PQclear(call->audit_rows);
  call->rows = call->audit_rows = NULL;
}

/* The member whose rows or audit rows are kept in `kept`. */
static struct control_call *control_find_member(const struct control_batch *batch,
                                                PGresult **kept) {
  unsigned i = 0;
  while (kept != &batch->members[i]->rows && kept != &batch->members[i]->audit_rows) i++;
  return batch->members[i];
}

static void control_on_result(struct db_batch *sent, unsigned index, const PGresult *result) {
  struct control_batch *batch = container_of(sent, struct control_batch, sent);
  PGresult **kept = batch->results[index];
  if (kept == NULL) return;
  struct control_call *call = control_find_member(batch, kept);
  if (call->is_too_large) return;
  call->is_too_large =
      !control_append_rows(kept, result) ||
      (call->max_result_bytes && PQresultMemorySize(*kept) > call->max_result_bytes);
  if (call->is_too_large) control_discard_rows(call);
}

static void control_on_done(struct db_batch *sent, enum db_outcome outcome,
                            const struct db_failure *failure);

static bool control_send_batch(void *owner, struct db_connection *connection) {
  struct control_pool *pool = owner;
  struct control_batch *batch = memory_allocate_zeroed(1, sizeof *batch);
  batch->pool = pool;
  batch->connection = connection;
  DL_APPEND(pool->running, batch);
  control_choose_calls(batch);
  if (batch->count == 0) {
    DL_DELETE(pool->running, batch);
    free(batch);
    return false;
  }
  batch->sent.on_result = control_on_result;
  batch->sent.on_done = control_on_done;
  batch->sent.results_on_worker = true; /* copying a large result would block the loop */
  batch->sent.wants_single_rows = true;
  for (unsigned i = 0; i < batch->count; i++) {
    const struct control_statement *statement = batch->members[i]->statement;
    if (!statement->is_read_only && !statement->skips_standby) batch->is_durable = true;
  }
  if (batch->is_durable) control_add_call(batch, &begin_durable_change, NULL, NULL);
  if (batch->count > 1) control_encode_locks(batch);
  static const struct db_parameter no_client[CONTROL_CLIENT_FIELDS];
  const struct db_parameter *client = NULL; /* of the previous call */
  for (unsigned i = 0; i < batch->count; i++) {
    struct control_call *call = batch->members[i];
    if (call->client || client) {
      control_add_call(batch, &set_client, call->client ? call->client : no_client, NULL);
    }
    client = call->client;
    control_add_call(batch, call->statement, call->parameters, &call->rows);
    if (client && call->statement->audit.object_type) {
      control_add_call(batch, &client_audit_events, NULL, &call->audit_rows);
    }
  }
  db_connection_send(connection, &batch->sent, batch->calls, batch->call_count);
  return true;
}

/* ------------------------------------------------------------------ outcomes */

static void control_handle_error(struct control_pool *pool, struct control_call *call,
                                 const struct db_failure *failure) {
  switch (failure->fault) {
    case DB_FAULT_REJECTED:
      control_finish_call(call, CONTROL_REJECTED, failure->message, failure->detail);
      break;
    case DB_FAULT_CONFLICT:
    case DB_FAULT_BUSY: /* the rollback released its locks */
      metric_add(pool->retries_total, 1);
      db_queue_retry(pool->queue, &call->queued);
      break;
    case DB_FAULT_PERMANENT:
      report_event(REPORT_ERROR, "control-plane call failed", "statement",
                   call->statement->base.name, "sqlstate", failure->sqlstate, "reason",
                   failure->message, NULL);
      control_finish_call(call, CONTROL_FAILED, failure->message, NULL);
      break;
    case DB_FAULT_EXHAUSTED:
      control_finish_call(call, CONTROL_EXHAUSTED, failure->message, NULL);
      break;
    default:
      control_finish_call(call, CONTROL_UNAVAILABLE, failure->message, NULL);
  }
}

/* An error in a shared transaction rolls back all of its calls, so each is retried alone. */
static void control_conclude_call(struct control_pool *pool, struct control_call *call,
                                  bool was_alone, enum db_outcome outcome,
                                  const struct db_failure *failure) {
  const struct control_statement *statement = call->statement;
  if (outcome == DB_COMMITTED && call->is_too_large) {
    call->maybe_done = call->maybe_done || !statement->is_read_only;
    control_finish_call(call, CONTROL_FAILED, "the result is too large", NULL);
    return;
  }
  if (outcome == DB_COMMITTED) {
    control_finish_call(call, CONTROL_OK, NULL, NULL);
    return;
  }
  if (outcome == DB_UNKNOWN) {
    call->maybe_done = call->maybe_done || !statement->is_read_only;
    if (statement->is_read_only || statement->is_repeatable) {
      db_queue_requeue(pool->queue, &call->queued);
    } else {
      control_finish_call(call, CONTROL_UNAVAILABLE, failure->message, NULL);
    }
  } else if (was_alone) {
    control_handle_error(pool, call, failure);
  } else {
    call->runs_alone = true;
    db_queue_requeue(pool->queue, &call->queued);
  }
}

/* A rejected call rolls back, and a rollback does not wait for the standbys, so an empty
 * transaction is committed afterwards to wait for them. It must use the same connection: another
 * might lead to a new primary that lacks the data that caused the rejection. */
static void control_confirm_rejection(struct control_batch *batch,
                                      const struct db_failure *failure) {
  assert(batch->count == 1 && batch->error_code == NULL);
  batch->error_code = memory_copy_text(failure->message);
  batch->error_detail = memory_copy_text(failure->detail);
  batch->call_count = 0;
  control_add_call(batch, &begin_durable_change, NULL, NULL);
  db_connection_send(batch->connection, &batch->sent, batch->calls, batch->call_count);
}

static void control_on_done(struct db_batch *sent, enum db_outcome outcome,
                            const struct db_failure *failure) {
  struct control_batch *batch = container_of(sent, struct control_batch, sent);
  struct control_pool *pool = batch->pool;
  for (unsigned i = 0; i < batch->count && outcome != DB_COMMITTED; i++) {
    control_discard_rows(batch->members[i]);
    batch->members[i]->is_too_large = false;
  }
  bool is_unconfirmed = batch->is_durable && batch->count == 1 && outcome == DB_ROLLED_BACK &&
                        failure->fault == DB_FAULT_REJECTED && !batch->error_code;
  if (is_unconfirmed && db_connection_can_send(batch->connection)) {
    control_confirm_rejection(batch, failure);
    return;
  }
  DL_DELETE(pool->running, batch);
  if (batch->error_code && outcome == DB_COMMITTED) {
    control_finish_call(batch->members[0], CONTROL_REJECTED, batch->error_code,
                        batch->error_detail);
  } else if (is_unconfirmed || (batch->error_code && outcome == DB_UNKNOWN)) {
    db_queue_requeue(pool->queue, &batch->members[0]->queued); /* it has changed nothing */
  } else {
    for (unsigned i = 0; i < batch->count; i++) {
      control_conclude_call(pool, batch->members[i], batch->count == 1, outcome, failure);
    }
  }
  free(batch->error_code);
  free(batch->error_detail);
  for (unsigned kind = 0; kind < CONTROL_LOCK_KINDS; kind++) db_array_release(&batch->locks[kind]);
  free(batch);
  db_queue_dispatch(pool->queue);
}

static void control_on_end(void *owner, struct db_queue_item *queued, enum db_queue_end end,
                           const char *reason) {
  (void)owner;
  control_finish_call(container_of(queued, struct control_call, queued),
                      end == DB_QUEUE_TIMED_OUT ? CONTROL_TIMED_OUT : CONTROL_UNAVAILABLE, reason,
                      NULL);
}

/* A connected but unresponsive standby blocks commits. When changes occupy all the sessions that a
 * pool can get, the calls that need no standby move to its bypass, so that metadata and heartbeats
 * are still served. */
static void control_on_backlog(void *owner) {
  struct control_pool *pool = owner;
  unsigned changes = 0;
  const struct control_batch *batch;
  DL_FOREACH(pool->running, batch) changes += batch->is_durable;
  bool is_occupied =
      changes >= pool->connections || (changes > 0 && db_queue_is_limited(pool->queue));
  if (!is_occupied || pool->bypass == NULL) return;
  for (struct db_queue_item *queued = db_queue_next(pool->queue, NULL), *next; queued;
       queued = next) {
    const struct control_statement *statement =
        container_of(queued, struct control_call, queued)->statement;
    next = db_queue_next(pool->queue, queued);
    if (statement->isolation == CONTROL_SERIALIZABLE ? statement->is_read_only
                                                     : statement->is_urgent) {
      db_queue_take(pool->queue, queued);
      db_queue_submit(pool->bypass->queue, queued, queued->principal, queued->deadline_us);
    }
  }
  db_queue_dispatch(pool->bypass->queue);
}

/* ------------------------------------------------------------------ public interface */

void control_submit(struct control *control, struct control_call *call,
                    const struct db_value *values) {
  for (unsigned i = 0; values && call->statement->base.types[i]; i++) {
    call->parameters[i] = db_encode(&call->scalars[i], call->statement->base.types[i], values[i]);
  }
  call->rows = call->audit_rows = NULL;
  call->is_too_large = false;
  db_queue_submit(control->pools[call->statement->isolation].queue, &call->queued, call->principal,
                  call->deadline_us);
}

void control_share(struct control_call *call, uint64_t principal) {
  db_queue_share(&call->queued, principal);
}

static void control_open_pool(struct control_pool *pool, const struct control_options *options,
                              unsigned index, const struct db_statement *prepared, unsigned count) {
  snprintf(pool->lock_timeout, sizeof pool->lock_timeout, "SET lock_timeout = %lld",
           (long long)options->lock_timeout_ms);
  const char *const setup[POOL_COUNT][3] = {
      [CONTROL_SERIALIZABLE] = {"SET default_transaction_isolation = 'serializable'"},
      [CONTROL_READ_COMMITTED] = {pool->lock_timeout},
      [CONTROL_SNAPSHOT] = {"SET default_transaction_isolation = 'repeatable read'",
                            "SET default_transaction_read_only = on"},
      [URGENT_POOL] = {"SET lock_timeout = 50"}};
  static const enum db_workload workloads[POOL_COUNT] = {
      [CONTROL_SERIALIZABLE] = DB_WORKLOAD_CONTROL,
      [CONTROL_READ_COMMITTED] = DB_WORKLOAD_TRANSACTIONS,
      [CONTROL_SNAPSHOT] = DB_WORKLOAD_PROMPT,
      [URGENT_POOL] = DB_WORKLOAD_PROMPT};
  memcpy(pool->setup, setup[index], sizeof pool->setup);
  pool->connections = index == URGENT_POOL ? options->connections[CONTROL_READ_COMMITTED] > 0
                                           : options->connections[index];
  pool->retries_total = metric_plain_counter(
      "pgcursus_control_retries_total", "Control-plane transactions retried after a conflict.");
  pool->queue = db_queue_open(&(struct db_queue_options){.database = options->database,
                                                         .statements = prepared,
                                                         .statement_count = count,
                                                         .setup = pool->setup,
                                                         .workload = workloads[index],
                                                         .connections = pool->connections,
                                                         .has_reserve = true,
                                                         .depth = 1,
                                                         .send = control_send_batch,
                                                         .end = control_on_end,
                                                         .on_backlog = control_on_backlog,
                                                         .owner = pool});
}

struct control *control_open(const struct control_options *options) {
  struct control *control = memory_allocate_zeroed(1, sizeof *control);
  unsigned count = (unsigned)(end_of_statements - first_statement);
  control->statements = memory_allocate_zeroed(count, sizeof *control->statements);
  for (unsigned i = 0; i < count; i++) {
    control->statements[i] = first_statement[i].base;
  }
  for (unsigned i = 0; i < POOL_COUNT; i++) {
    control_open_pool(&control->pools[i], options, i, control->statements, count);
  }
  if (options->connections[CONTROL_SNAPSHOT] > 0) {
    control->pools[CONTROL_SERIALIZABLE].bypass = &control->pools[CONTROL_SNAPSHOT];
  }
  control->pools[CONTROL_READ_COMMITTED].bypass = &control->pools[URGENT_POOL];
  return control;
}

void control_close(struct control *control) {
  for (unsigned i = 0; i < POOL_COUNT; i++) db_queue_close(control->pools[i].queue);
  free(control->statements);
  free(control);
}
