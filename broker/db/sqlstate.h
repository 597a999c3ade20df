/* Classifies PostgreSQL errors by SQLSTATE, so that all modules agree on which ones are
 * retriable. */
#ifndef PGCURSUS_DB_SQLSTATE_H
#define PGCURSUS_DB_SQLSTATE_H

#include <libpq-fe.h>
#include <stdbool.h>

enum db_fault {
  DB_FAULT_PERMANENT,   /* bad statement or parameters; not retriable */
  DB_FAULT_REJECTED,    /* a pgcursus function raised an error code */
  DB_FAULT_CONFLICT,    /* serialization failure or deadlock; retry */
  DB_FAULT_BUSY,        /* lock timeout */
  DB_FAULT_TRANSIENT,   /* timed out, cancelled or temporarily impossible */
  DB_FAULT_EXHAUSTED,   /* out of disk space, memory or connections */
  DB_FAULT_UNAVAILABLE, /* the server is shutting down */
  DB_FAULT_READ_ONLY,   /* the server rejects writes; the connection can still read */
  DB_FAULT_OUTDATED,    /* prepared statements are stale; reconnect */
  DB_FAULT_LOST,        /* the connection broke before the response */
};

/* True for the warning that a commit's wait for a synchronous standby was cancelled. The commit
 * reports success but may exist only on the primary, so it must not be acknowledged. */
bool db_is_cancelled_wait(const PGresult *notice);

#define DB_DISK_FULL "53100"

/* The SQLSTATE of an error, or NULL. It is DB_DISK_FULL also for an exceeded quota and for a file
 * that could not be created, which PostgreSQL reports as internal errors. */
const char *db_error_state(const PGresult *result);

/* Returns DB_FAULT_PERMANENT for an unlisted SQLSTATE. */
enum db_fault db_fault_of(const char *sqlstate);

/* The column of the gate, without the schema version; see db_send_prepare(). */
#define DB_GATE_COLUMN "schema_gate.version_"

/* As db_fault_of(), for the error of a prepared statement. */
enum db_fault db_fault_of_error(const char *sqlstate, const char *message);

/* True if another transaction caused the error, so that a prompt retry is appropriate. */
static inline bool db_fault_is_conflict(enum db_fault fault) {
  return fault == DB_FAULT_CONFLICT || fault == DB_FAULT_BUSY;
}

/* True if the same statement may succeed later. */
static inline bool db_fault_is_retriable(enum db_fault fault) {
  return fault != DB_FAULT_PERMANENT && fault != DB_FAULT_REJECTED;
}

#endif
