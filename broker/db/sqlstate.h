/* What an error of PostgreSQL means for whoever sent the statement. The one place that knows
 * SQLSTATEs, so that all parts of a node agree on what is worth trying again. */
#ifndef PGCURSUS_DB_SQLSTATE_H
#define PGCURSUS_DB_SQLSTATE_H

#include <libpq-fe.h>
#include <stdbool.h>

enum db_fault {
  DB_FAULT_MISTAKE,   /* of the statement or its values: trying again will not help */
  DB_FAULT_REJECTED,  /* a function of the schema has refused by rule */
  DB_FAULT_CONFLICT,  /* with another transaction: the next attempt may well succeed */
  DB_FAULT_BUSY,      /* another transaction kept a lock for longer than the session waits */
  DB_FAULT_PASSING,   /* it took too long, was cancelled, or the server cannot do it just now */
  DB_FAULT_EXHAUSTED, /* the server lives, but lacks room on its disk, memory or connections */
  DB_FAULT_AWAY,      /* the server stops, or takes no writes any more */
  DB_FAULT_OUTDATED,  /* the session's statements no longer fit the database: a new one's will */
  DB_FAULT_LOST,      /* the connection broke, and with it the answer */
};

/* True for the warning with which a commit reports success although its wait for a synchronous
 * standby was cancelled. Only the primary may have that commit, so it must not be acknowledged. */
bool db_is_cancelled_wait(const PGresult *notice);

/* Never fails: what the table does not name is a mistake. */
enum db_fault db_fault_of(const char *sqlstate);

/* Another transaction was in the way: the same again, soon, is the right answer. */
static inline bool db_fault_is_conflict(enum db_fault fault) {
  return fault == DB_FAULT_CONFLICT || fault == DB_FAULT_BUSY;
}

/* The same may succeed at another time. */
static inline bool db_fault_may_pass(enum db_fault fault) {
  return fault != DB_FAULT_MISTAKE && fault != DB_FAULT_REJECTED;
}

#endif
