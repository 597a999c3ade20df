/* The schema, compiled into the daemon so that the broker can install it. */
#ifndef PGCURSUS_DB_EMBEDDED_SQL_H
#define PGCURSUS_DB_EMBEDDED_SQL_H

#include "base/embedded_file.h"

/* See tools/schema-script. */
extern const struct embedded_file embedded_script;

/* The files with which a broker checks a schema that it does not change. */
extern const struct embedded_file embedded_check_owner;
extern const struct embedded_file embedded_check_release;
extern const struct embedded_file embedded_grants;

struct schema_file {
  const char *name; /* relative to sql/, such as "migrations/0058_shared_database.sql" */
  const char *checksum;
};

/* The files that the script records: the migrations after the baseline, in their order, and then
 * the roles, functions, views and grants. */
extern const struct schema_file embedded_checksums[];
extern const size_t embedded_checksum_count;

#endif
