/* Blockers are looked up on a second connection during the wait, because they can no longer be
 * identified after the lock timeout. */
#include "db/lock_wait.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/report.h"
#include "db/sqlstate.h"
#include "db/timed_wait.h"

#define LOCK_TIMEOUT_MS "200"
#define CHECK_INTERVAL_US 50000 /* well below the lock timeout */
#define PAUSE_MIN_US 2000000
#define PAUSE_MAX_US 60000000
#define STEP_MS 250

enum {
  COLUMN_TRANSACTION,
  COLUMN_IS_VACUUM,
  COLUMN_PID,
  COLUMN_BLOCKER,
  COLUMN_SINCE,
  COLUMN_QUERY
};

/* Selects the oldest blocking transaction, since the others may just be queued behind it. A
 * prepared transaction has PID 0. */
static const char blocker_sql[] =
    "SELECT l.virtualtransaction,"
    "       a.backend_type = 'autovacuum worker' AND a.query NOT LIKE '%to prevent wraparound%',"
    "       b.pid, CASE WHEN b.pid = 0 THEN 'a prepared transaction'"
    "                   ELSE concat_ws(' ', a.usename, nullif(a.application_name, ''), "
    "a.backend_type) END,"
    "       a.xact_start, left(a.query, 200)"
    "  FROM unnest(pg_blocking_pids($1)) AS b (pid)"
    "  LEFT JOIN pg_stat_activity a ON a.pid = b.pid"
    "  LEFT JOIN pg_locks l ON l.pid = b.pid AND l.locktype = 'virtualxid' AND l.granted"
    " ORDER BY a.xact_start"
    " LIMIT 1";

void lock_wait_release(struct lock_wait *wait) {
  PQclear(wait->blocker);
  wait->blocker = NULL;
}

static const char *blocker_field(const struct lock_wait *wait, int column) {
  if (wait->blocker == NULL || PQgetisnull(wait->blocker, 0, column)) return NULL;
  return PQgetvalue(wait->blocker, 0, column);
}

/* PostgreSQL cancels a blocking autovacuum, but only after deadlock_timeout. */
static bool blocker_is_autovacuum(const struct lock_wait *wait) {
  const char *is_vacuum = blocker_field(wait, COLUMN_IS_VACUUM);
  return is_vacuum && is_vacuum[0] == 't';
}

const char *lock_wait_limit(const struct lock_wait *wait) {
  if (!blocker_is_autovacuum(wait)) return "SET LOCAL lock_timeout = " LOCK_TIMEOUT_MS;
  return "SELECT set_config('lock_timeout', (setting::int + " LOCK_TIMEOUT_MS
         ")::text, true)"
         "  FROM pg_settings WHERE name = 'deadlock_timeout'";
}

static void note_blocker(struct lock_wait *wait) {
  char process[16];
  snprintf(process, sizeof process, "%d", wait->process);
  const char *const values[] = {process};
  PGresult *found = PQexecParams(wait->observer, blocker_sql, 1, NULL, values, NULL, NULL, 0);
  if (PQntuples(found) == 1) {
    PQclear(wait->blocker);
    wait->blocker = found;
  } else {
    PQclear(found); /* not waiting for a lock */
  }
}

PGresult *lock_wait_execute(struct lock_wait *wait, const char *sql) {
  if (PQsendQuery(wait->session, sql) != 1) return NULL;
  PGresult *last = NULL;
  for (;;) {
    struct db_wait_limit wait_limit = {.deadline_us = clock_monotonic_us() + CHECK_INTERVAL_US};
    while (!db_await_result(wait->session, &wait_limit) &&
           PQstatus(wait->session) == CONNECTION_OK) {
      note_blocker(wait);
      wait_limit.deadline_us = clock_monotonic_us() + CHECK_INTERVAL_US;
    }
    PGresult *result = PQgetResult(wait->session);
    if (result == NULL) return last;
    PQclear(last);
    last = result;
  }
}

bool lock_wait_was_blocked(const char *sqlstate) {
  return db_fault_is_conflict(db_fault_of(sqlstate));
}

static bool blocker_is_active(const struct lock_wait *wait) {
  const char *const values[] = {blocker_field(wait, COLUMN_TRANSACTION)};
  if (values[0] == NULL || blocker_is_autovacuum(wait)) return false;
  PGresult *found =
      PQexecParams(wait->observer, "SELECT FROM pg_locks WHERE virtualtransaction = $1 LIMIT 1", 1,
                   NULL, values, NULL, NULL, 0);
  bool is_active = PQntuples(found) == 1;
  PQclear(found);
  return is_active;
}

void lock_wait_pause(struct lock_wait *wait, int64_t deadline_us) {
  report_event(REPORT_WARN,
               "schema migration is blocked by another transaction; running brokers are unaffected",
               "pid", blocker_field(wait, COLUMN_PID), "blocker",
               blocker_field(wait, COLUMN_BLOCKER), "since", blocker_field(wait, COLUMN_SINCE),
               "query", blocker_field(wait, COLUMN_QUERY), NULL);
  int64_t now = clock_monotonic_us();
  int64_t earliest = now + (int64_t)(PAUSE_MIN_US * (1 + drand48()));
  int64_t latest = now + PAUSE_MAX_US;
  if (latest > deadline_us) latest = deadline_us;
  while (now < latest && (now < earliest || blocker_is_active(wait))) {
    poll(NULL, 0, STEP_MS);
    PQclear(PQexec(wait->session, "SELECT")); /* avoid the idle session timeout */
    now = clock_monotonic_us();
  }
}
