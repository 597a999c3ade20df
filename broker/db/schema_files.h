/* The embedded files as the schema's history knows them. */
#ifndef PGCURSUS_DB_SCHEMA_FILES_H
#define PGCURSUS_DB_SCHEMA_FILES_H

#include <stddef.h>

#include "db/embedded_sql.h"

enum { SCHEMA_CHECKSUM_SIZE = 65 };

/* What migrations say of columns with large values, and a server that was built without lz4 does
 * not understand: it has to be left out there. */
#define SCHEMA_LZ4_CLAUSE " COMPRESSION lz4"

/* Development builds before the baseline recorded this migration. They have no upgrade path. */
#define SCHEMA_PRE_BASELINE_FILE "migrations/0001_schema_history.sql"
#define SCHEMA_PRE_BASELINE_ERROR                                                                \
  "this database was created by a development build from before the schema baseline and cannot " \
  "be upgraded: use a new database, or run DROP SCHEMA pgcursus CASCADE, which deletes all topics"

/* SHA-256 of the text, in lower-case hex. */
void schema_file_checksum(const struct embedded_file *file, char checksum[SCHEMA_CHECKSUM_SIZE]);

/* "migrations/0002_topics.sql" is version 2. */
int schema_file_version(const struct embedded_file *file);

int schema_newest_version(void);

/* The files that describe what shall be, in the order of application: roles, functions, views,
 * grants. */
size_t schema_current_count(void);
const struct embedded_file *schema_current_file(size_t index);

/* The statements that note these files as applied. The caller frees them. */
char *schema_current_history(void);

#endif
