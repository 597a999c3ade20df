/* The versions of the embedded migrations, and the steps of the embedded script. */
#ifndef PGCURSUS_DB_SCHEMA_FILES_H
#define PGCURSUS_DB_SCHEMA_FILES_H

#include <stdbool.h>
#include <stddef.h>

#include "base/slice.h"
#include "db/embedded_sql.h"

/* The migrations up to this version are the baseline, which is the schema of release 0.4.0. They
 * are applied only to an empty database, and are not recorded. sql/check_release.sql refuses an
 * older schema. */
enum { SCHEMA_BASELINE_VERSION = 56 };

/* "migrations/0058_shared_database.sql" is version 58. Returns 0 for another kind of file. */
int schema_file_version(const char *name);

/* The number of migrations, with which embedded_checksums begins. */
size_t schema_migration_count(void);

int schema_newest_version(void);

struct schema_step {
  char name[128];          /* usually that of a file */
  struct slice statements; /* in PL/pgSQL */
};

/* Advances to the script's next step, or from a zeroed one to its first. Returns false at the
 * end. */
bool schema_next_step(struct schema_step *step);

#endif
