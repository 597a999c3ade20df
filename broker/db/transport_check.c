#include "db/transport_check.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <string.h>

#include "base/report.h"

/* The address of a Unix socket is empty. */
static bool is_local(const char *address) {
  return address == NULL || *address == '\0' || strncmp(address, "127.", 4) == 0 ||
         strcmp(address, "::1") == 0 || strncmp(address, "::ffff:127.", 11) == 0;
}

void db_warn_if_unverified(PGconn *connection) {
  static atomic_bool has_warned;
  if (has_warned || is_local(PQhostaddr(connection)) || PQgssEncInUse(connection)) return;
  PQconninfoOption *options = PQconninfo(connection);
  for (const PQconninfoOption *option = options; option && option->keyword; option++) {
    if (strcmp(option->keyword, "sslmode") != 0) continue;
    bool is_verified = option->val && strncmp(option->val, "verify-", 7) == 0;
    if (is_verified || atomic_exchange(&has_warned, true)) break;
    report_event(REPORT_WARN, "the connection to PostgreSQL is not verified", "host",
                 PQhost(connection), "sslmode", option->val, "encrypted",
                 PQsslInUse(connection) ? "yes" : "no", "hint",
                 "set sslmode=verify-full and sslrootcert in the connection string", NULL);
  }
  PQconninfoFree(options);
}
