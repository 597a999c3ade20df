#include "cluster/port_sharing.h"

#include <inttypes.h>
#include <libpq-fe.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/report.h"
#include "db/connect.h"
#include "net/host.h"

enum { CONNECT_TIMEOUT_MS = 10000, CLAIM_SIZE = SOCKET_ADDRESS_SIZE + 32, KNOWN_MAX = 64 };

static const char refusal[] =
    "the address is in use, and not by a live broker of this database. Only the brokers of one "
    "installation can share an address: choose another one, or stop the other program";

/* The brokers whose claims this process has accepted. One that is frozen during the migration is no
 * longer live afterwards, but still has its address. */
static uint64_t known[KNOWN_MAX];
static unsigned known_count;

static void format_claim(const char *address, uint64_t incarnation, char claim[CLAIM_SIZE]) {
  snprintf(claim, CLAIM_SIZE, "%s of %016" PRIx64, address, incarnation);
}

void port_sharing_claim(const struct acceptor *acceptor, uint64_t incarnation) {
  for (unsigned i = 0; i < acceptor->socket_count; i++) {
    char address[SOCKET_ADDRESS_SIZE], claim[CLAIM_SIZE];
    socket_local_address(acceptor->sockets[i].fd, address);
    format_claim(address, incarnation, claim);
    if (!host_reserve_name(claim)) {
      report_event(REPORT_WARN, "other brokers may be unable to share an address", "listen",
                   address, NULL);
    }
  }
}

static bool has_claimed(const char *address, uint64_t incarnation) {
  char claim[CLAIM_SIZE];
  format_claim(address, incarnation, claim);
  return host_is_name_reserved(claim);
}

/* Returns NULL, or a result without rows, if the database or its schema is unavailable. */
static PGresult *query(const char *conninfo, const char *sql) {
  char *error = NULL;
  PGconn *pg = db_connect_blocking(conninfo, "pgcursusd startup", CONNECT_TIMEOUT_MS, &error);
  PGresult *rows = pg ? PQexec(pg, sql) : NULL;
  if (error) {
    report_event(REPORT_WARN, "could not look for the brokers that share an address", "reason",
                 error, NULL);
  }
  free(error);
  PQfinish(pg);
  return rows;
}

static bool is_claimed_by_peer(const char *conninfo, const char *address) {
  for (unsigned i = 0; i < known_count; i++) {
    if (has_claimed(address, known[i])) return true;
  }
  PGresult *rows = query(conninfo, "SELECT pgcursus_internal.live_incarnations()");
  bool is_claimed = false;
  for (int row = 0; row < PQntuples(rows) && !is_claimed; row++) {
    uint64_t incarnation = (uint64_t)strtoll(PQgetvalue(rows, row, 0), NULL, 10);
    is_claimed = has_claimed(address, incarnation);
    if (is_claimed && known_count < KNOWN_MAX) known[known_count++] = incarnation;
  }
  PQclear(rows);
  return is_claimed;
}

struct socket_sharing port_sharing_rule(const char *conninfo) {
  return (struct socket_sharing){
      .may_share = is_claimed_by_peer, .context = conninfo, .refusal = refusal};
}
