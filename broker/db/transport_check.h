/* Warns about a connection to PostgreSQL that an attacker on the network could intercept. */
#ifndef PGCURSUS_DB_TRANSPORT_CHECK_H
#define PGCURSUS_DB_TRANSPORT_CHECK_H

#include <libpq-fe.h>

/* Logs a warning, once per process, if an established connection leaves this machine and does not
 * verify the server's certificate. libpq's default, sslmode=prefer, does not. Thread-safe. */
void db_warn_if_unverified(PGconn *connection);

#endif
