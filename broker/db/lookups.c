#include "db/lookups.h"

#include <assert.h>
#include <stdlib.h>

#include "base/memory.h"
#include "base/report.h"

struct db_lookups {
  struct db_batch batch;
  const struct db_lookup_kind *kind;
  struct db_queue *queue;
  struct db_queue_item *in_flight[DB_LOOKUPS_MAX_BATCH];
  unsigned in_flight_count;
  PGresult *rows; /* a copy of the result, kept until the outcome is known */
  struct db_array keys[DB_LOOKUPS_MAX_KEYS];
  struct db_parameter parameters[DB_LOOKUPS_MAX_KEYS];
  struct db_call call;
};

static bool send_batch(void *owner, struct db_connection *connection) {
  struct db_lookups *lookups = owner;
  const struct db_lookup_kind *kind = lookups->kind;
  assert(lookups->in_flight_count == 0 && !lookups->rows);
  if (!db_queue_next(lookups->queue, NULL)) return false;
  for (unsigned i = 0; i < kind->key_count; i++)
    db_array_begin(&lookups->keys[i], kind->key_types[i]);
  struct db_queue_item *item;
  while (lookups->in_flight_count < kind->max_batch &&
         (item = db_queue_next(lookups->queue, NULL)) != NULL) {
    db_queue_take(lookups->queue, item);
    lookups->in_flight[lookups->in_flight_count++] = item;
    kind->add_keys(item, lookups->keys);
  }
  for (unsigned i = 0; i < kind->key_count; i++) {
    lookups->parameters[i] = db_array_parameter(&lookups->keys[i]);
  }
  lookups->call = (struct db_call){.statement = 0, .parameters = lookups->parameters};
  db_connection_send(connection, &lookups->batch, &lookups->call, 1);
  return true;
}

static void on_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct db_lookups *lookups = container_of(batch, struct db_lookups, batch);
  (void)call;
  if (PQntuples(result) != (int)lookups->in_flight_count) return;
  lookups->rows = PQcopyResult(result, PG_COPYRES_ATTRS | PG_COPYRES_TUPLES);
}

static void on_done(struct db_batch *batch, enum db_outcome outcome,
                    const struct db_failure *failure) {
  struct db_lookups *lookups = container_of(batch, struct db_lookups, batch);
  const struct db_lookup_kind *kind = lookups->kind;
  /* Move the batch out, so that the next query can run while these results are delivered. */
  struct db_queue_item *items[DB_LOOKUPS_MAX_BATCH];
  unsigned count = lookups->in_flight_count;
  PGresult *rows = lookups->rows;
  assert(count > 0);
  for (unsigned i = 0; i < count; i++) items[i] = lookups->in_flight[i];
  lookups->in_flight_count = 0;
  lookups->rows = NULL;
  for (unsigned i = 0; i < kind->key_count; i++) db_array_release(&lookups->keys[i]);

  struct control_result result = {
      .status = CONTROL_UNAVAILABLE, .code = "the query returned no result", .detail = ""};
  if (outcome == DB_ROLLED_BACK) {
    report_event(REPORT_WARN, kind->warning, "sqlstate", failure->sqlstate, "reason",
                 failure->message, NULL);
    result.code = failure->message;
    if (!db_fault_is_retriable(failure->fault)) result.status = CONTROL_FAILED;
  } else if (outcome == DB_COMMITTED && rows) {
    result.status = CONTROL_OK;
    result.code = "";
    db_queue_dispatch(lookups->queue);
  }
  for (unsigned i = 0; i < count; i++) {
    if (outcome == DB_UNKNOWN) {
      db_queue_requeue(lookups->queue, items[i]);
    } else {
      kind->finish(items[i], &result, result.status == CONTROL_OK ? rows : NULL, (int)i);
    }
  }
  PQclear(rows);
  db_queue_dispatch(lookups->queue);
}

static void on_end(void *owner, struct db_queue_item *item, enum db_queue_end end,
                   const char *reason) {
  const struct db_lookups *lookups = owner;
  const struct control_result result = {
      .status = end == DB_QUEUE_TIMED_OUT ? CONTROL_TIMED_OUT : CONTROL_UNAVAILABLE,
      .code = reason,
      .detail = ""};
  lookups->kind->finish(item, &result, NULL, 0);
}

struct db_lookups *db_lookups_open(const struct database *database,
                                   const struct db_lookup_kind *kind) {
  assert(kind->max_batch <= DB_LOOKUPS_MAX_BATCH && kind->key_count <= DB_LOOKUPS_MAX_KEYS);
  struct db_lookups *lookups = memory_allocate_zeroed(1, sizeof *lookups);
  lookups->kind = kind;
  lookups->batch.on_result = on_result;
  lookups->batch.on_done = on_done;
  lookups->queue = db_queue_open(&(struct db_queue_options){.database = database,
                                                            .statements = &kind->statement,
                                                            .statement_count = 1,
                                                            .connections = 1,
                                                            .depth = 1,
                                                            .send = send_batch,
                                                            .end = on_end,
                                                            .owner = lookups});
  return lookups;
}

void db_lookups_submit(struct db_lookups *lookups, struct db_queue_item *item, uint64_t principal,
                       int64_t deadline_us) {
  db_queue_submit(lookups->queue, item, principal, deadline_us);
}

void db_lookups_close(struct db_lookups *lookups) {
  db_queue_close(lookups->queue);
  free(lookups);
}
