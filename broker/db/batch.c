/* Outcome of a batch. Results are passed to the owner as they arrive; the first error is kept until
 * completion. */
#include "db/batch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

void db_batch_begin(struct db_batch *batch, unsigned count) {
  batch->next = NULL;
  batch->call_count = count;
  batch->completed = 0;
  batch->failed = false;
  batch->wait_was_cancelled = false;
  batch->failure_text = NULL;
}

static void finish_batch(struct db_batch *batch, enum db_outcome outcome,
                         const struct db_failure *failure) {
  char *text = batch->failure_text;
  batch->failure_text = NULL;
  batch->on_done(batch, outcome, failure);
  free(text);
}

/* Stores the message and the detail in one allocation, each NUL-terminated. */
void db_batch_take_error(struct db_batch *batch, const PGresult *result) {
  if (batch->failed) return;
  batch->failed = true;
  const char *sqlstate = db_error_state(result);
  const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
  const char *detail = PQresultErrorField(result, PG_DIAG_MESSAGE_DETAIL);
  if (message == NULL) message = PQresultErrorMessage(result);
  if (detail == NULL) detail = "";
  size_t message_size = strlen(message) + 1, detail_size = strlen(detail) + 1;
  batch->failure_text = memory_allocate(message_size + detail_size);
  memcpy(batch->failure_text, message, message_size);
  memcpy(batch->failure_text + message_size, detail, detail_size);
  snprintf(batch->failure.sqlstate, sizeof batch->failure.sqlstate, "%.5s",
           sqlstate ? sqlstate : "00000");
  batch->failure.fault = db_fault_of_error(batch->failure.sqlstate, message);
  batch->failure.message = batch->failure_text;
  batch->failure.detail = batch->failure_text + message_size;
  batch->failure.call = batch->completed;
}

void db_batch_complete(struct db_batch *batch) {
  if (batch->failed) {
    finish_batch(batch, DB_ROLLED_BACK, &batch->failure);
  } else if (batch->wait_was_cancelled) {
    const struct db_failure failure = {
        .sqlstate = "57014",
        .fault = DB_FAULT_TRANSIENT,
        .message = "the wait for a synchronous standby was cancelled",
        .detail = ""};
    finish_batch(batch, DB_UNKNOWN, &failure);
  } else {
    finish_batch(batch, DB_COMMITTED, NULL);
  }
}

void db_batch_lose(struct db_batch *batch, const char *reason) {
  const struct db_failure failure = {
      .sqlstate = "08006", .fault = DB_FAULT_LOST, .message = reason, .detail = ""};
  finish_batch(batch, DB_UNKNOWN, &failure);
}

void db_batch_take(struct db_batch *batch, const PGresult *result) {
  switch (PQresultStatus(result)) {
    case PGRES_SINGLE_TUPLE:
    case PGRES_TUPLES_OK:
      if (!batch->failed && batch->on_result) batch->on_result(batch, batch->completed, result);
      break;
    case PGRES_COMMAND_OK:
    case PGRES_PIPELINE_ABORTED:
      break;
    default:
      db_batch_take_error(batch, result);
  }
}

void db_batch_expect_call(const struct db_batch *batch, PGconn *pg) {
  /* This fails harmlessly if the next result is the Sync response. */
  if (batch->wants_single_rows) (void)PQsetSingleRowMode(pg);
}

bool db_batch_ends_connection(const struct db_batch *batch) {
  enum db_fault fault = batch->failure.fault;
  return batch->failed && (fault == DB_FAULT_UNAVAILABLE || fault == DB_FAULT_OUTDATED);
}
