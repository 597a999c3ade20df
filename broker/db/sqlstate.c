/* The table of SQLSTATEs. Data, and the look into it. */
#include "db/sqlstate.h"

#include <stddef.h>
#include <string.h>

/* A whole code, or the beginning of several. The first that fits counts. */
static const struct {
  const char *prefix;
  enum db_fault fault;
} faults[] = {
    {"PC", DB_FAULT_REJECTED},
    {"40", DB_FAULT_CONFLICT},
    {"55P03", DB_FAULT_BUSY},
    {"55", DB_FAULT_PASSING},
    {"57P", DB_FAULT_AWAY},
    {"57", DB_FAULT_PASSING},
    {"25006", DB_FAULT_AWAY}, /* read-only: a standby now */
    {"53", DB_FAULT_EXHAUSTED},
    {"58", DB_FAULT_EXHAUSTED},
    /* Functions were replaced by others with other result types, or a pooler is in between. */
    {"0A000", DB_FAULT_OUTDATED},
    {"26000", DB_FAULT_OUTDATED},
    {"08", DB_FAULT_LOST},
    {"00000", DB_FAULT_LOST}, /* libpq's own errors have no code */
};

/* The warning has no code of its own and its text is translated, so its source identifies it. */
bool db_is_cancelled_wait(const PGresult *notice) {
  const char *function = PQresultErrorField(notice, PG_DIAG_SOURCE_FUNCTION);
  return function != NULL && strcmp(function, "SyncRepWaitForLSN") == 0;
}

enum db_fault db_fault_of(const char *sqlstate) {
  for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) {
    if (strncmp(sqlstate, faults[i].prefix, strlen(faults[i].prefix)) == 0) return faults[i].fault;
  }
  return DB_FAULT_MISTAKE;
}
