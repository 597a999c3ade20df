-- Upgrades under load, and the detection of damage; see docs/internals/migrations.md.

-- An empty table that every call locks before any other, so that a migration can pause all calls by locking it.
CREATE TABLE pgcursus_internal.schema_gate (
  -- Each upgrade names it after the schema version, so that the statements of an older broker fail.
  version_52 boolean PRIMARY KEY
);

-- The functions and views, as the last installation or upgrade has left them in the catalog.
CREATE TABLE pgcursus_internal.schema_objects (
  name         text COLLATE "C" PRIMARY KEY,  -- With the schema, and the argument types of a function.
  kind         text COLLATE "C" NOT NULL,     -- function or view.
  checksum     text COLLATE "C" NOT NULL,     -- From catalog_objects().
  server_major int NOT NULL                   -- The version of PostgreSQL, on which the text of a view depends.
);
