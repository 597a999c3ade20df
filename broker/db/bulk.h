/* Sends a large batch or receives a large result on a worker thread, because libpq copies all data
 * and would block the event loop. */
#ifndef PGCURSUS_DB_BULK_H
#define PGCURSUS_DB_BULK_H

#include <libpq-fe.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

#include "base/worker.h"
#include "db/connection.h"

/* Filled in by the db_connection, which does not touch its PGconn until the job is done. */
struct db_bulk {
  struct worker_job job;
  PGconn *pg;
  struct db_batch *batch;
  const struct db_statement *statements;
  const struct db_call *calls;       /* to send; NULL if already sent */
  unsigned count;                    /* calls in the batch */
  int64_t time_limit_ms;             /* for the whole exchange */
  const struct worker_pool *workers; /* the exchange aborts when they stop */
  atomic_bool is_cancelled;          /* set by the connection to abort */
  unsigned completed;                /* calls whose results are complete */
  /* output */
  PGresult **results;    /* one per call, or NULL; the connection owns the array */
  PGresult *sync_result; /* an error from the commit, after the last call */
  size_t largest_row;    /* bytes of the largest row received */
  bool is_broken;        /* the Sync response did not arrive */
};

/* The job's `run`: sends the calls, if any, and receives results up to the Sync response. */
void db_bulk_run(struct worker_job *job);

#endif
