-- The record of applied SQL files. A broker compares it with its embedded files at startup
-- (broker/db/migrate.c).
--
-- Migrations 0001 to 0009 are the baseline: the tables, types and sequences by subject.
-- docs/internals/schema.md has an overview. tools/sql-comments turns the comment directly above a
-- CREATE statement, and the comment above or beside a column, into COMMENT ON.

-- Applied migrations. The greatest version is the schema version.
CREATE TABLE pgcursus_internal.schema_migrations (
  version    int         NOT NULL PRIMARY KEY CHECK (version > 0),  -- Number in the file name.
  name       text        NOT NULL,                                  -- Path below sql/.
  -- SHA-256 of the file, in lower-case hex.
  checksum   text        NOT NULL,
  applied_at timestamptz NOT NULL DEFAULT clock_timestamp()         -- When it was applied.
);

-- Applied role, function, view and grant files. They are applied again when one of them changes.
CREATE TABLE pgcursus_internal.schema_files (
  -- Path below sql/.
  name       text        NOT NULL PRIMARY KEY,
  -- SHA-256 of the file, in lower-case hex.
  checksum   text        NOT NULL,
  -- When it was applied.
  applied_at timestamptz NOT NULL DEFAULT clock_timestamp()
);
