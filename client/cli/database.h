/* The commands for administrators that speak to PostgreSQL instead of a broker. */
#ifndef PGCURSUS_CLI_DATABASE_H
#define PGCURSUS_CLI_DATABASE_H

#include <libpq-fe.h>

#include "cli.h"

/* The brokers' database, as --database says. NULL with the reason reported and `*status` set. */
PGconn *database_connect(struct cli *cli, int *status) __attribute__((warn_unused_result));

/* PQexecParams() with text results, for a statement that changes something. Returns NULL if the
 * commit's wait for a synchronous standby was cancelled; database_report() explains that. */
PGresult *database_change(PGconn *database, const char *sql, int count, const char *const values[],
                          const int lengths[], const int formats[])
    __attribute__((warn_unused_result));

/* Reports what went wrong. The exit status: 1 for what pgcursus' functions refuse, 2 for the rest.
 */
int database_report(const PGconn *database, const PGresult *result);

#endif
