/* Transaction pooling is detected when a backend that served one open connection then serves
 * another. The checks must leave no state in either session. */
#include "db/server.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "db/timed_wait.h"

#define OLDEST_SERVER 150000

#define RESPONSE_TIMEOUT_US 5000000
#define ROUNDS 10       /* other clients of the pool may mask the symptom */
#define MAX_OPTIONS 100 /* libpq 18 has about 50 */

/* ------------------------------------------------------------------ settings */

void server_warn_unsafe_settings(PGconn *pg) {
  static const char sql[] =
      "SELECT message, advice FROM pgcursus_internal.check_server_settings()"
      " WHERE severity <> 'notice'";
  PGresult *found = PQexec(pg, sql);
  for (int row = 0; row < PQntuples(found); row++) {
    report_event(REPORT_WARN, "PostgreSQL is not set up safely", "reason",
                 PQgetvalue(found, row, 0), "hint", PQgetvalue(found, row, 1), NULL);
  }
  PQclear(found);
}

/* ------------------------------------------------------------------ pooling */

static const char advice[] =
    "pgcursus needs dedicated sessions (LISTEN, prepared statements, settings, advisory locks): "
    "connect to PostgreSQL directly, or through a pooler in session mode (PgBouncer: "
    "pool_mode=session for this database or user)";

/* Runs one statement. Returns the integer that it selects, 0 if it returns no rows, or -1 on an
 * error or timeout. */
static int query_int(PGconn *pg, const char *sql) {
  const struct db_wait_limit wait_limit = {.deadline_us =
                                               clock_monotonic_us() + RESPONSE_TIMEOUT_US};
  if (PQsendQuery(pg, sql) != 1) return -1;
  PGresult *result = db_last_result(pg, &wait_limit);
  int process = 0;
  if (PQresultStatus(result) == PGRES_TUPLES_OK && PQntuples(result) == 1) {
    process = (int)strtol(PQgetvalue(result, 0, 0), NULL, 10);
  } else if (PQresultStatus(result) != PGRES_COMMAND_OK) {
    process = -1;
  }
  PQclear(result);
  return process;
}

static const char backend_pid_sql[] = "SELECT pg_catalog.pg_backend_pid()";

enum finding { SESSIONS_ARE_DEDICATED, SESSIONS_ARE_SHARED, NO_RESPONSE };

/* `other` opens a transaction to pin a backend. Under transaction pooling, `pg` holds none
 * meanwhile. */
static enum finding probe_pooling(PGconn *pg, PGconn *other) {
  int before = query_int(pg, backend_pid_sql);
  if (before <= 0 || query_int(other, "BEGIN") < 0) return NO_RESPONSE;
  int in_between = query_int(other, backend_pid_sql);
  /* Query `pg` last: it would block if `other` holds the pool's only backend. */
  bool is_shared =
      in_between == before || (in_between > 0 && query_int(pg, backend_pid_sql) != before);
  if (in_between <= 0 || query_int(other, "ROLLBACK") < 0) return NO_RESPONSE;
  return is_shared ? SESSIONS_ARE_SHARED : SESSIONS_ARE_DEDICATED;
}

static char *describe(enum finding finding, const char *error) {
  switch (finding) {
    case SESSIONS_ARE_DEDICATED:
      return NULL;
    case SESSIONS_ARE_SHARED:
      return memory_format("PostgreSQL is behind a connection pooler in transaction mode; %s",
                           advice);
    case NO_RESPONSE:
      break;
  }
  const char *reason = *error ? error : "no response";
  return memory_format(
      "PostgreSQL is behind a connection pooler that does not serve two connections at once "
      "(%.*s); its pool must be large enough for all of pgcursus's connections; %s",
      (int)strcspn(reason, "\n"), reason, advice);
}

/* Opens a second connection with the options of `pg`, to the address that it is connected to. */
static PGconn *connect_again(PGconn *pg) {
  const char *const overrides[][2] = {{"host", PQhost(pg)},
                                      {"hostaddr", PQhostaddr(pg)},
                                      {"port", PQport(pg)},
                                      {"connect_timeout", "5"}};
  const char *keywords[MAX_OPTIONS + 1] = {0}, *values[MAX_OPTIONS + 1] = {0};
  PQconninfoOption *options = PQconninfo(pg);
  for (size_t i = 0; options && options[i].keyword && i < MAX_OPTIONS; i++) {
    keywords[i] = options[i].keyword;
    values[i] = options[i].val;
    for (size_t k = 0; k < sizeof overrides / sizeof *overrides; k++) {
      if (strcmp(keywords[i], overrides[k][0]) == 0) values[i] = overrides[k][1];
    }
  }
  PGconn *other = PQconnectdbParams(keywords, values, 0);
  PQconninfoFree(options);
  return other;
}

static char *find_pooling(PGconn *pg) {
  /* A pooler generates its own cancel key, so the PID it reports differs from the backend's. */
  int process = query_int(pg, backend_pid_sql);
  if (process < 0) {
    const char *reason = *PQerrorMessage(pg) ? PQerrorMessage(pg) : "no response";
    return memory_format("could not query PostgreSQL: %.*s", (int)strcspn(reason, "\n"), reason);
  }
  if (process == PQbackendPID(pg)) return NULL;
  PGconn *other = connect_again(pg);
  enum finding finding = PQstatus(other) == CONNECTION_OK ? SESSIONS_ARE_DEDICATED : NO_RESPONSE;
  for (int round = 0; round < ROUNDS && finding == SESSIONS_ARE_DEDICATED; round++) {
    finding = probe_pooling(pg, other);
  }
  char *text = describe(finding, PQerrorMessage(other));
  PQfinish(other);
  return text;
}

char *server_find_problem(PGconn *pg) {
  int version = PQserverVersion(pg);
  if (version < OLDEST_SERVER) {
    return memory_format("PostgreSQL %d is too old: version %d or later is needed", version / 10000,
                         OLDEST_SERVER / 10000);
  }
  return find_pooling(pg);
}
