/* The PostgreSQL settings that pgcursus depends on. The database is shared with an application, so
 * every session of the broker, the migrator and the CLI sets them itself.
 * docs/operations/sizing.md lists them for operators. */
#ifndef PGCURSUS_DB_SESSION_SETTINGS_H
#define PGCURSUS_DB_SESSION_SETTINGS_H

/* The settings that change the meaning of SQL text or of values converted to text, as
 * X(name, value). The script of `migrate --print` sets these too. */
#define SESSION_SYNTAX_SETTINGS(X)       \
  X("search_path", "pg_catalog")         \
  X("client_encoding", "UTF8")           \
  X("standard_conforming_strings", "on") \
  X("array_nulls", "on")                 \
  X("transform_null_equals", "off")      \
  X("quote_all_identifiers", "off")      \
  X("DateStyle", "'ISO, MDY'")           \
  X("IntervalStyle", "postgres")         \
  X("TimeZone", "'UTC'")                 \
  X("bytea_output", "hex")               \
  X("extra_float_digits", "1")           \
  X("plpgsql.extra_errors", "'none'")    \
  X("plpgsql.extra_warnings", "'none'")

/* Fails unless the database can store any Unicode text. A statement of PL/pgSQL. */
#define SESSION_ENCODING_CHECK                                                    \
  "  IF current_setting('server_encoding') NOT IN ('UTF8', 'SQL_ASCII') THEN\n"   \
  "    RAISE EXCEPTION USING MESSAGE = 'the database has the encoding '\n"        \
  "      || current_setting('server_encoding') || ', but pgcursus needs UTF8',\n" \
  "      HINT = 'Use a database created with ENCODING UTF8.';\n"                  \
  "  END IF;\n"

/* Statements for one simple query, outside a transaction. They pin the settings for the session,
 * with all timeouts disabled, and fail with a message for the operator if the database cannot be
 * used. A later RESET would restore the database's default: use SET or SET LOCAL instead. */
extern const char session_settings_sql[];

#endif
