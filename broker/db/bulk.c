/* Blocking exchange of one batch. Runs on a worker thread and touches only the given PGconn and
 * batch. */
#include "db/bulk.h"

#include "base/clock.h"
#include "db/batch.h"
#include "db/connect.h"
#include "db/timed_wait.h"

static bool send_calls(struct db_bulk *bulk) {
  for (unsigned i = 0; i < bulk->count; i++) {
    if (!db_send_call(bulk->pg, bulk->statements, &bulk->calls[i])) return false;
  }
  db_batch_expect_call(bulk->batch, bulk->pg);
  return PQpipelineSync(bulk->pg) == 1;
}

static void note_largest_row(struct db_bulk *bulk, const PGresult *result) {
  int rows = PQntuples(result), columns = PQnfields(result);
  for (int row = 0; row < rows; row++) {
    size_t size = 0;
    for (int column = 0; column < columns; column++) {
      size += (size_t)PQgetlength(result, row, column);
    }
    if (size > bulk->largest_row) bulk->largest_row = size;
  }
}

/* Passes rows to the batch if it sets results_on_worker. Other results are kept for the event
 * loop. */
static void keep_result(struct db_bulk *bulk, PGresult *result) {
  struct db_batch *batch = bulk->batch;
  ExecStatusType status = PQresultStatus(result);
  note_largest_row(bulk, result);
  if (bulk->completed >= bulk->count) {
    PQclear(bulk->sync_result);
    bulk->sync_result = result;
  } else if (batch->results_on_worker &&
             (status == PGRES_TUPLES_OK || status == PGRES_SINGLE_TUPLE)) {
    batch->on_result(batch, bulk->completed, result);
    PQclear(result);
  } else {
    PQclear(bulk->results[bulk->completed]);
    bulk->results[bulk->completed] = result;
  }
}

/* Returns false if the connection broke or the wait expired before the Sync response. */
static bool receive_results(struct db_bulk *bulk) {
  const struct db_wait_limit wait_limit = {
      .deadline_us = clock_monotonic_us() + bulk->time_limit_ms * 1000,
      .pool = bulk->workers,
      .is_cancelled = &bulk->is_cancelled};
  bool was_end = false;
  while (db_await_result(bulk->pg, &wait_limit)) {
    PGresult *result = PQgetResult(bulk->pg);
    if (result == NULL) { /* end of one call's results; twice in a row: end of input */
      if (was_end || PQstatus(bulk->pg) == CONNECTION_BAD) return false;
      if (bulk->completed < bulk->count) bulk->completed++;
      db_batch_expect_call(bulk->batch, bulk->pg);
      was_end = true;
      continue;
    }
    was_end = false;
    if (PQresultStatus(result) == PGRES_PIPELINE_SYNC) {
      PQclear(result);
      return true;
    }
    keep_result(bulk, result);
    if (PQstatus(bulk->pg) == CONNECTION_BAD) return false;
  }
  return false;
}

void db_bulk_run(struct worker_job *job) {
  struct db_bulk *bulk = container_of(job, struct db_bulk, job);
  bulk->is_broken = (bulk->calls && !send_calls(bulk)) || !receive_results(bulk);
  if (PQstatus(bulk->pg) != CONNECTION_OK) bulk->is_broken = true;
}
