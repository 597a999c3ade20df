/* The schema as one SQL script, for `pgcursusd migrate --print`. */
#ifndef PGCURSUS_DB_SCHEMA_SCRIPT_H
#define PGCURSUS_DB_SCHEMA_SCRIPT_H

#include <stdio.h>

/* Prints plain SQL, without psql meta-commands, that installs or upgrades the schema as
 * migrate_run() would. */
void schema_script_print(FILE *out);

#endif
