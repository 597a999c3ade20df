/* Gathers questions while one query is in flight, then asks them all at once. Reads only. */
#include "coordinator/offset_lookups.h"

#include <stdlib.h>

#include "base/memory.h"
#include "base/report.h"
#include "db/array.h"

#define MAX_QUESTIONS 512u

struct offset_lookups {
  struct db_batch batch; /* first: callbacks get it */
  struct db_queue *lane;
  struct offset_lookup *asked[MAX_QUESTIONS];
  int64_t answers[MAX_QUESTIONS];
  unsigned asked_count;
  bool is_answered;
  struct db_array groups, log_ids, partitions;
  struct db_parameter parameters[3];
  struct db_call call;
};

static const struct db_statement statements[] = {
    {"committed_offsets",
     "SELECT * FROM pgcursus.committed_offsets($1,$2,$3)",
     {DB_TEXT_ARRAY, DB_INT8_ARRAY, DB_INT4_ARRAY}},
};

static bool offset_lookups_send_questions(void *owner, struct db_connection *session) {
  struct offset_lookups *lookups = owner;
  db_array_begin(&lookups->groups, DB_TEXT);
  db_array_begin(&lookups->log_ids, DB_INT8);
  db_array_begin(&lookups->partitions, DB_INT4);
  struct db_queue_item *queued;
  while (lookups->asked_count < MAX_QUESTIONS &&
         (queued = db_queue_next(lookups->lane, NULL)) != NULL) {
    struct offset_lookup *request = (struct offset_lookup *)queued;
    db_queue_take(lookups->lane, queued);
    lookups->asked[lookups->asked_count++] = request;
    db_array_add_bytes(&lookups->groups, request->group);
    db_array_add_int8(&lookups->log_ids, request->log_id);
    db_array_add_int4(&lookups->partitions, request->partition);
  }
  if (lookups->asked_count == 0) return false;
  lookups->parameters[0] = db_array_parameter(&lookups->groups);
  lookups->parameters[1] = db_array_parameter(&lookups->log_ids);
  lookups->parameters[2] = db_array_parameter(&lookups->partitions);
  lookups->call = (struct db_call){.statement = 0, .parameters = lookups->parameters};
  db_connection_send(session, &lookups->batch, &lookups->call, 1);
  return true;
}

static void offset_lookups_on_result(struct db_batch *batch, unsigned call,
                                     const PGresult *result) {
  struct offset_lookups *lookups = (struct offset_lookups *)batch;
  (void)call;
  if (PQntuples(result) != (int)lookups->asked_count) return;
  lookups->is_answered = true;
  for (unsigned i = 0; i < lookups->asked_count; i++) {
    int row = (int)i;
    lookups->answers[i] = db_is_null(result, row, 0) ? -1 : db_get_int8(result, row, 0);
  }
}

/* A question may be asked again, so a lost connection is nobody's answer. */
static void offset_lookups_on_done(struct db_batch *batch, enum db_outcome outcome,
                                   const struct db_failure *failure) {
  struct offset_lookups *lookups = (struct offset_lookups *)batch;
  enum control_status status = CONTROL_UNAVAILABLE;
  if (outcome == DB_COMMITTED && lookups->is_answered) status = CONTROL_OK;
  if (outcome == DB_ROLLED_BACK) {
    report_event(REPORT_WARN, "PostgreSQL refused to tell committed offsets", "sqlstate",
                 failure->sqlstate, "reason", failure->message, NULL);
    if (!db_fault_is_retriable(failure->fault)) status = CONTROL_FAILED;
  }
  for (unsigned i = 0; i < lookups->asked_count; i++) {
    struct offset_lookup *request = lookups->asked[i];
    if (outcome == DB_UNKNOWN) {
      db_queue_requeue(lookups->lane, &request->queued);
    } else {
      request->on_done(request, status, status == CONTROL_OK ? lookups->answers[i] : -1,
                       failure                ? failure->message
                       : status == CONTROL_OK ? ""
                                              : "no answer");
    }
  }
  lookups->asked_count = 0;
  lookups->is_answered = false;
  db_queue_dispatch(lookups->lane);
}

static void offset_lookups_on_end(void *owner, struct db_queue_item *queued, enum db_queue_end end,
                                  const char *reason) {
  struct offset_lookup *request = (struct offset_lookup *)queued;
  (void)owner;
  request->on_done(request, end == DB_QUEUE_TIMED_OUT ? CONTROL_TIMED_OUT : CONTROL_UNAVAILABLE, -1,
                   reason);
}

void offset_lookups_submit(struct offset_lookups *lookups, struct offset_lookup *request) {
  db_queue_submit(lookups->lane, &request->queued, request->deadline_us);
}

struct offset_lookups *offset_lookups_open(const struct database *database) {
  struct offset_lookups *lookups = memory_allocate_zeroed(1, sizeof *lookups);
  lookups->batch.on_result = offset_lookups_on_result;
  lookups->batch.on_done = offset_lookups_on_done;
  lookups->lane = db_queue_open(
      &(struct db_queue_options){.database = database,
                                 .statements = statements,
                                 .statement_count = sizeof statements / sizeof *statements,
                                 .connections = 1,
                                 .depth = 1,
                                 .send = offset_lookups_send_questions,
                                 .end = offset_lookups_on_end,
                                 .owner = lookups});
  return lookups;
}

void offset_lookups_close(struct offset_lookups *lookups) {
  db_queue_close(lookups->lane);
  db_array_release(&lookups->groups);
  db_array_release(&lookups->log_ids);
  db_array_release(&lookups->partitions);
  free(lookups);
}
