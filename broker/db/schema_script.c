/* Wraps each migration in a block that checks and updates the schema history, so that the script
 * needs no migrator. The script resets the session settings that it changes. */
#include "db/schema_script.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "db/schema_files.h"
#include "db/session_settings.h"

/* Dollar-quote tags that no embedded file uses. */
#define FILE_QUOTE "$pgcursus_file$"
#define BLOCK_QUOTE "$pgcursus_block$"

#define SET(name, value) "  SET " name " = " value ";\n"
#define RESET(name, value) "  RESET " name ";\n"

/* clang-format off */
static const char prologue[] =
    "-- Installs the pgcursus schema, version %d, or upgrades an earlier version.\n"
    "--\n"
    "-- Apply it in one transaction, as a superuser or as the owner of the database:\n"
    "--   psql -1 -v ON_ERROR_STOP=1 -f FILE\n"
    "-- If another session, such as pg_dump, holds a conflicting lock, the script fails after one\n"
    "-- second so that clients do not queue behind it. Retry later.\n\n"
    "DO " BLOCK_QUOTE "\n"
    "BEGIN\n"
    SESSION_SYNTAX_SETTINGS(SET)
    SET("lock_timeout", "'1s'")
    SET("check_function_bodies", "off")
    "END\n" BLOCK_QUOTE ";\n\n"
    "DO " BLOCK_QUOTE "\n"
    "BEGIN\n"
    SESSION_ENCODING_CHECK
    "  PERFORM pg_advisory_xact_lock(1885823843, 1);  -- the migration lock\n"
    "  IF " SCHEMA_IS_PRE_BASELINE " THEN\n"
    "    RAISE EXCEPTION '" SCHEMA_PRE_BASELINE_ERROR "';\n"
    "  END IF;\n"
    "  IF to_regclass('pgcursus_internal.schema_migrations') IS NOT NULL THEN\n"
    "    IF EXISTS (SELECT FROM pgcursus_internal.schema_migrations WHERE version > %d) THEN\n"
    "      RAISE EXCEPTION 'the schema of this database is newer than version %d';\n"
    "    END IF;\n"
    "  END IF;\n"
    "END\n" BLOCK_QUOTE ";\n";

static const char as_owner[] = "DO " BLOCK_QUOTE
                               "\n"
                               "BEGIN\n"
                               "  PERFORM set_config('role', pg_get_userbyid(nspowner), false)\n"
                               "     FROM pg_namespace WHERE nspname = 'pgcursus';\n"
                               "END\n" BLOCK_QUOTE ";\n";

/* One statement, because publishers wait for the upgrade's locks during each round trip. */
static const char epilogue[] =
    "\nRESET ROLE;\n"
    "DO " BLOCK_QUOTE "\n"
    "BEGIN\n"
    "  RESET check_function_bodies;\n"
    "  RESET lock_timeout;\n"
    SESSION_SYNTAX_SETTINGS(RESET)
    "END\n" BLOCK_QUOTE ";\n";
/* clang-format on */

static void print_title(FILE *out, const struct embedded_file *file) {
  fprintf(out, "\n-- %s\n\n", file->name);
}

static void print_migration(FILE *out, const struct embedded_file *file) {
  char checksum[SCHEMA_CHECKSUM_SIZE];
  schema_file_checksum(file, checksum);
  int version = schema_file_version(file);
  print_title(out, file);
  fputs("DO " BLOCK_QUOTE "\nBEGIN\n  IF ", out);
  if (file == &embedded_migrations[0]) {
    fputs("to_regclass('pgcursus_internal.schema_migrations') IS NULL", out);
  } else {
    fprintf(out, "NOT EXISTS (SELECT FROM pgcursus_internal.schema_migrations WHERE version = %d)",
            version);
  }
  bool has_lz4 = strstr(file->text, SCHEMA_LZ4_CLAUSE) != NULL;
  fprintf(out, " THEN\n    EXECUTE %s" FILE_QUOTE "\n%s" FILE_QUOTE, has_lz4 ? "replace(" : "",
          file->text);
  if (has_lz4) {
    fputs(", '" SCHEMA_LZ4_CLAUSE
          "',\n      (SELECT CASE WHEN 'lz4' = ANY (enumvals) THEN '" SCHEMA_LZ4_CLAUSE
          "' ELSE '' END\n         FROM pg_settings WHERE name = 'default_toast_compression'))",
          out);
  }
  fprintf(out,
          ";\n    INSERT INTO pgcursus_internal.schema_migrations (version, name, checksum)\n"
          "    VALUES (%d, '%s', '%s');\n  END IF;\nEND\n" BLOCK_QUOTE ";\n",
          version, file->name, checksum);
}

/* grants.sql is a query that returns one statement per row. */
static void print_grants(FILE *out) {
  const char *text = embedded_grants.text;
  int length = (int)(strrchr(text, ';') - text);
  print_title(out, &embedded_grants);
  fprintf(out,
          "DO " BLOCK_QUOTE
          "\nDECLARE\n  _statement text;\nBEGIN\n  FOR _statement IN\n%.*s\n  LOOP\n"
          "    EXECUTE _statement;\n  END LOOP;\nEND\n" BLOCK_QUOTE ";\n",
          length, text);
}

/* One block takes one round trip, which matters because the migrations' locks are held. */
static void print_current_files(FILE *out) {
  fputs("\nDO " BLOCK_QUOTE "\nBEGIN\n", out);
  for (size_t i = 0; i < schema_current_count(); i++) {
    const struct embedded_file *file = schema_current_file(i);
    if (file == &embedded_roles || file == &embedded_grants) continue;
    print_title(out, file);
    fputs(file->text, out);
  }
  char *history = schema_current_history();
  fprintf(out, "\n%s\nEND\n" BLOCK_QUOTE ";\n", history);
  free(history);
}

void schema_script_print(FILE *out) {
  int version = schema_newest_version();
  fprintf(out, prologue, version, version, version);
  print_title(out, &embedded_roles);
  fputs(embedded_roles.text, out);
  fputs(as_owner, out);
  for (size_t i = 0; i < embedded_migration_count; i++)
    print_migration(out, &embedded_migrations[i]);
  print_current_files(out);
  print_grants(out);
  fputs(epilogue, out);
}
