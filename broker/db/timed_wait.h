/* Bounded waits for PostgreSQL on a worker thread. libpq's own waits never time out if the server
 * stops responding (a frozen host, a commit whose standby is gone), and a blocked thread would
 * prevent shutdown. */
#ifndef PGCURSUS_DB_TIMED_WAIT_H
#define PGCURSUS_DB_TIMED_WAIT_H

#include <libpq-fe.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct worker_pool;

struct db_wait_limit {
  int64_t deadline_us;             /* monotonic */
  const struct worker_pool *pool;  /* the wait ends when this pool stops; may be NULL */
  const atomic_bool *is_cancelled; /* the wait ends when this becomes true; may be NULL */
};

bool db_wait_expired(const struct db_wait_limit *wait_limit);

/* Returns how long to block before checking db_wait_expired() again. */
int db_wait_poll_ms(const struct db_wait_limit *wait_limit);

/* Flushes output and waits until PQgetResult() would not block. Returns false if the wait expires
 * or the connection breaks; the connection is then mid-statement and must be closed. */
bool db_await_result(PGconn *pg, const struct db_wait_limit *wait_limit)
    __attribute__((warn_unused_result));

/* Waits for all results of the current statement and returns the last one, which may be an error;
 * PQclear() it. Returns NULL if db_await_result() fails. Not for pipeline mode. */
PGresult *db_last_result(PGconn *pg, const struct db_wait_limit *wait_limit)
    __attribute__((warn_unused_result));

#endif
