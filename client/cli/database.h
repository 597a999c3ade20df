/* Direct PostgreSQL access for administrative commands. */
#ifndef PGCURSUS_CLI_DATABASE_H
#define PGCURSUS_CLI_DATABASE_H

#include <libpq-fe.h>

#include "cli.h"

/* Connects to --database. On failure, reports the error, sets `*status` and returns NULL. */
PGconn *database_connect(struct cli *cli, int *status) __attribute__((warn_unused_result));

/* PQexecParams() with text results, for a statement that changes something. Returns NULL if the
 * commit's wait for a synchronous standby was cancelled; database_report() explains that. */
PGresult *database_change(PGconn *database, const char *sql, int count, const char *const values[],
                          const int lengths[], const int formats[])
    __attribute__((warn_unused_result));

/* Reports a failed statement. Returns exit status 1 if a pgcursus function rejected the request,
 * otherwise 2. */
int database_report(const PGconn *database, const PGresult *result);

#endif
