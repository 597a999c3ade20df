/* Runs statements that need heavily used locks. An ALTER TABLE that waits for pg_dump would block
 * every publish queued behind it. Lock waits are therefore short, and the blocker is recorded so
 * that it can be logged and the statement retried once it finishes. */
#ifndef PGCURSUS_DB_LOCK_WAIT_H
#define PGCURSUS_DB_LOCK_WAIT_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

/* The caller owns and closes both connections. */
struct lock_wait {
  PGconn *session;   /* runs the statements */
  PGconn *observer;  /* second connection, used to find blockers */
  int process;       /* backend PID of `session` */
  PGresult *blocker; /* the last blocker seen, or NULL */
};

void lock_wait_release(struct lock_wait *wait);

/* Returns the statement that sets lock_timeout. Run it right after BEGIN. */
const char *lock_wait_limit(const struct lock_wait *wait);

/* Like PQexec(), but records the blocker while the statement waits for a lock. */
PGresult *lock_wait_execute(struct lock_wait *wait, const char *sql)
    __attribute__((warn_unused_result));

/* True if a failed statement may succeed once other transactions finish. */
bool lock_wait_was_blocked(const char *sqlstate) __attribute__((warn_unused_result));

/* Logs the blocker and sleeps for a few seconds, or up to a minute while the blocking transaction
 * continues, but not past the monotonic deadline. */
void lock_wait_pause(struct lock_wait *wait, int64_t deadline_us);

#endif
