-- Refuses a schema that is older than the baseline in migrations/, before anything is changed. It reads only the catalog, so
-- it needs no privileges, and also recognizes a schema-only dump.
DO $$
DECLARE
  _baseline_version CONSTANT int := 56;  -- release 0.4.0
  _version          int;                 -- NULL in releases that have no schema_gate
BEGIN
  SELECT max(substring(a.attname FROM '^version_([0-9]+)$')::int) INTO _version
    FROM pg_namespace n
    JOIN pg_class c ON c.relnamespace = n.oid
    JOIN pg_attribute a ON a.attrelid = c.oid
   WHERE n.nspname = 'pgcursus_internal' AND c.relname = 'schema_gate';
  IF coalesce(_version, 0) < _baseline_version
     AND EXISTS (SELECT FROM pg_tables t WHERE t.schemaname IN ('pgcursus', 'pgcursus_internal') AND t.tablename = 'schema_migrations') THEN
    RAISE EXCEPTION 'the schema of pgcursus in database "%" is older than release 0.4.0', current_database()
      USING ERRCODE = 'object_not_in_prerequisite_state',
            HINT = 'Nothing was changed. Upgrade it to 0.4.0 first: build commit 8c09f4a5, and run its "pgcursusd migrate".';
  END IF;
END
$$;
