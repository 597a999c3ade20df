-- records() gets the argument contains.

-- The LIKE patterns that tell which payloads may contain a JSON value; see json_patterns_of().
CREATE TYPE pgcursus_internal.json_patterns AS (
  signs   bytea[],  -- every spelling of the rarest part of the value matches one of these
  usual   bytea[],  -- parts of the value, as they are usually written
  unusual bytea[]   -- every other spelling of a part matches one of these
);

DROP FUNCTION IF EXISTS pgcursus_internal.record_ranges_as, pgcursus_internal.batch_records_as;

-- PostgreSQL cannot add an argument. An application's view refers to the old function by OID, and only its owner can
-- change that, so the function then stays under another name.
DO $$
DECLARE
  _old CONSTANT oid := to_regproc('pgcursus.records');
BEGIN
  DROP FUNCTION IF EXISTS pgcursus.records;
EXCEPTION WHEN dependent_objects_still_exist THEN
  ALTER FUNCTION pgcursus.records RENAME TO records_0_5;
  EXECUTE format('CREATE OR REPLACE FUNCTION pgcursus.records_0_5(%s) RETURNS %s LANGUAGE sql STABLE AS %L',
                 pg_get_function_arguments(_old), pg_get_function_result(_old),
                 'SELECT * FROM pgcursus.records($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)');
  COMMENT ON FUNCTION pgcursus.records_0_5 IS 'Calls records(), for views that were created before release 0.6.';
END
$$;
