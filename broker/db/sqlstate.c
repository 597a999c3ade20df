/* The SQLSTATE classification table. */
#include "db/sqlstate.h"

#include <stddef.h>
#include <string.h>

/* Full codes or prefixes. The first match wins. */
static const struct {
  const char *prefix;
  enum db_fault fault;
} faults[] = {
    {"PC", DB_FAULT_REJECTED},
    {"40", DB_FAULT_CONFLICT},
    {"55P03", DB_FAULT_BUSY},
    {"55", DB_FAULT_TRANSIENT},
    {"57P", DB_FAULT_UNAVAILABLE},
    {"57", DB_FAULT_TRANSIENT},
    {"25006", DB_FAULT_READ_ONLY},
    {"53", DB_FAULT_EXHAUSTED},
    {"58", DB_FAULT_EXHAUSTED},
    /* A function's result type changed, or a pooler lost the prepared statement. */
    {"0A000", DB_FAULT_OUTDATED},
    {"26000", DB_FAULT_OUTDATED},
    {"08", DB_FAULT_LOST},
    {"00000", DB_FAULT_LOST}, /* libpq's own errors have no code */
};

/* The warning has no SQLSTATE of its own and its text is translated, so it is identified by its
 * source location. */
bool db_is_cancelled_wait(const PGresult *notice) {
  const char *function = PQresultErrorField(notice, PG_DIAG_SOURCE_FUNCTION);
  return function != NULL && strcmp(function, "SyncRepWaitForLSN") == 0;
}

/* is_full_disk_error() has the same test, and explains it. */
const char *db_error_state(const PGresult *result) {
  const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
  const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
  if (state == NULL || message == NULL || strcmp(state, "XX000") != 0) return state;
  return strstr(message, "base/") || strstr(message, "pg_tblspc/") ? DB_DISK_FULL : state;
}

enum db_fault db_fault_of(const char *sqlstate) {
  for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) {
    if (strncmp(sqlstate, faults[i].prefix, strlen(faults[i].prefix)) == 0) return faults[i].fault;
  }
  return DB_FAULT_PERMANENT;
}

enum db_fault db_fault_of_error(const char *sqlstate, const char *message) {
  bool is_undefined_column = strcmp(sqlstate, "42703") == 0;
  if (is_undefined_column && strstr(message, DB_GATE_COLUMN)) return DB_FAULT_OUTDATED;
  /* PostgreSQL does not translate internal errors. See db_send_prepare(). */
  bool is_internal = strcmp(sqlstate, "XX000") == 0;
  if (is_internal && strstr(message, "cache lookup failed for type")) return DB_FAULT_OUTDATED;
  return db_fault_of(sqlstate);
}
