/* The PostgreSQL settings that pgcursus depends on. The database is shared with an application, so
 * every session of the broker, the migrator and the CLI sets them itself. */
#ifndef PGCURSUS_DB_SESSION_SETTINGS_H
#define PGCURSUS_DB_SESSION_SETTINGS_H

/* The settings that change the meaning of SQL text or of values converted to text, as
 * X(name, value). tools/schema-script reads these lines. */
#define SESSION_SYNTAX_SETTINGS(X)        \
  X("search_path", "pg_catalog, pg_temp") \
  X("client_encoding", "UTF8")            \
  X("standard_conforming_strings", "on")  \
  X("array_nulls", "on")                  \
  X("transform_null_equals", "off")       \
  X("quote_all_identifiers", "off")       \
  X("DateStyle", "'ISO, MDY'")            \
  X("IntervalStyle", "postgres")          \
  X("TimeZone", "'UTC'")                  \
  X("bytea_output", "hex")                \
  X("extra_float_digits", "1")            \
  X("plpgsql.extra_errors", "'none'")     \
  X("plpgsql.extra_warnings", "'none'")

/* Pins the settings for the session and disables all timeouts. Run it as one simple query, outside
 * a transaction. It fails with a message for the operator if the database cannot be used. Do not
 * RESET these settings later, since that restores the database's default; use SET or SET LOCAL. */
extern const char session_settings_sql[];

/* Returns one statement that gives a shared session the settings in `setup`, and undoes those of
 * its previous user. `setup` is NULL or a NULL-terminated list of "SET name = value", for the names
 * in session_settings.c. The caller frees the result. */
char *session_settings_switch_sql(const char *const *setup, long long statement_timeout_ms)
    __attribute__((returns_nonnull, warn_unused_result));

#endif
