#include "coordinator/offset_lookups.h"

#include <assert.h>
#include <stdlib.h>

#include "base/memory.h"
#include "base/report.h"
#include "db/array.h"

#define MAX_LOOKUPS 512u

struct offset_lookups {
  struct db_batch batch; /* first: callbacks get it */
  struct db_queue *queue;
  struct offset_lookup *in_flight[MAX_LOOKUPS];
  int64_t results[MAX_LOOKUPS];
  unsigned in_flight_count;
  bool has_results;
  struct db_array groups, log_ids, partitions;
  struct db_parameter parameters[3];
  struct db_call call;
};

static const struct db_statement statements[] = {
    {"committed_offsets",
     "SELECT * FROM pgcursus_internal.committed_offsets($1,$2,$3)",
     {DB_TEXT_ARRAY, DB_INT8_ARRAY, DB_INT4_ARRAY}},
};

static bool offset_lookups_send(void *owner, struct db_connection *connection) {
  struct offset_lookups *lookups = owner;
  assert(lookups->in_flight_count == 0 && !lookups->has_results);
  db_array_begin(&lookups->groups, DB_TEXT);
  db_array_begin(&lookups->log_ids, DB_INT8);
  db_array_begin(&lookups->partitions, DB_INT4);
  struct db_queue_item *queued;
  while (lookups->in_flight_count < MAX_LOOKUPS &&
         (queued = db_queue_next(lookups->queue, NULL)) != NULL) {
    struct offset_lookup *request = (struct offset_lookup *)queued;
    db_queue_take(lookups->queue, queued);
    lookups->in_flight[lookups->in_flight_count++] = request;
    db_array_add_bytes(&lookups->groups, request->group);
    db_array_add_int8(&lookups->log_ids, request->log_id);
    db_array_add_int4(&lookups->partitions, request->partition);
  }
  if (lookups->in_flight_count == 0) return false;
  lookups->parameters[0] = db_array_parameter(&lookups->groups);
  lookups->parameters[1] = db_array_parameter(&lookups->log_ids);
  lookups->parameters[2] = db_array_parameter(&lookups->partitions);
  lookups->call = (struct db_call){.statement = 0, .parameters = lookups->parameters};
  db_connection_send(connection, &lookups->batch, &lookups->call, 1);
  return true;
}

static void offset_lookups_on_result(struct db_batch *batch, unsigned call,
                                     const PGresult *result) {
  struct offset_lookups *lookups = (struct offset_lookups *)batch;
  (void)call;
  if (PQntuples(result) != (int)lookups->in_flight_count) return;
  lookups->has_results = true;
  for (unsigned i = 0; i < lookups->in_flight_count; i++) {
    int row = (int)i;
    lookups->results[i] = db_is_null(result, row, 0) ? -1 : db_get_int8(result, row, 0);
  }
}

/* Lookups are idempotent, so they are retried after a lost connection. */
static void offset_lookups_on_done(struct db_batch *batch, enum db_outcome outcome,
                                   const struct db_failure *failure) {
  struct offset_lookups *lookups = (struct offset_lookups *)batch;
  assert(lookups->in_flight_count > 0);
  enum control_status status = CONTROL_UNAVAILABLE;
  if (outcome == DB_COMMITTED && lookups->has_results) status = CONTROL_OK;
  if (outcome == DB_ROLLED_BACK) {
    report_event(REPORT_WARN, "could not read committed offsets", "sqlstate", failure->sqlstate,
                 "reason", failure->message, NULL);
    if (!db_fault_is_retriable(failure->fault)) status = CONTROL_FAILED;
  }
  for (unsigned i = 0; i < lookups->in_flight_count; i++) {
    struct offset_lookup *request = lookups->in_flight[i];
    if (outcome == DB_UNKNOWN) {
      db_queue_requeue(lookups->queue, &request->queued);
    } else {
      request->on_done(request, status, status == CONTROL_OK ? lookups->results[i] : -1,
                       failure                ? failure->message
                       : status == CONTROL_OK ? ""
                                              : "the query returned no result");
    }
  }
  lookups->in_flight_count = 0;
  lookups->has_results = false;
  db_queue_dispatch(lookups->queue);
}

static void offset_lookups_on_end(void *owner, struct db_queue_item *queued, enum db_queue_end end,
                                  const char *reason) {
  struct offset_lookup *request = (struct offset_lookup *)queued;
  (void)owner;
  request->on_done(request, end == DB_QUEUE_TIMED_OUT ? CONTROL_TIMED_OUT : CONTROL_UNAVAILABLE, -1,
                   reason);
}

void offset_lookups_submit(struct offset_lookups *lookups, struct offset_lookup *request) {
  db_queue_submit(lookups->queue, &request->queued, request->deadline_us);
}

struct offset_lookups *offset_lookups_open(const struct database *database) {
  struct offset_lookups *lookups = memory_allocate_zeroed(1, sizeof *lookups);
  lookups->batch.on_result = offset_lookups_on_result;
  lookups->batch.on_done = offset_lookups_on_done;
  lookups->queue = db_queue_open(
      &(struct db_queue_options){.database = database,
                                 .statements = statements,
                                 .statement_count = sizeof statements / sizeof *statements,
                                 .connections = 1,
                                 .depth = 1,
                                 .send = offset_lookups_send,
                                 .end = offset_lookups_on_end,
                                 .owner = lookups});
  return lookups;
}

void offset_lookups_close(struct offset_lookups *lookups) {
  db_queue_close(lookups->queue);
  db_array_release(&lookups->groups);
  db_array_release(&lookups->log_ids);
  db_array_release(&lookups->partitions);
  free(lookups);
}
