-- records() gets the argument contains.

-- The LIKE patterns that tell which payloads may contain a JSON value; see json_patterns_of().
CREATE TYPE pgcursus_internal.json_patterns AS (
  signs   bytea[],  -- every spelling of the rarest part of the value matches one of these
  usual   bytea[],  -- parts of the value, as they are usually written
  unusual bytea[]   -- every other spelling of a part matches one of these
);

DROP FUNCTION IF EXISTS pgcursus_internal.record_ranges_as, pgcursus_internal.batch_records_as;

-- PostgreSQL cannot add an argument. The new records() is created here to receive the grants on the old one, and gets its
-- body with the other functions. An application's view refers to the old one by OID, so that then stays under another name.
DO $$
DECLARE
  _old   CONSTANT regprocedure := to_regproc('pgcursus.records');
  _new   regprocedure;
  _grant record;
BEGIN
  IF _old IS NULL THEN
    RETURN;
  END IF;
  ALTER FUNCTION pgcursus.records RENAME TO records_0_5;
  EXECUTE format('CREATE FUNCTION pgcursus.records(%s, contains jsonb DEFAULT NULL) RETURNS %s LANGUAGE sql AS %L',
                 pg_get_function_arguments(_old), pg_get_function_result(_old), 'SELECT * FROM pgcursus.records_0_5($1)');
  _new := to_regproc('pgcursus.records');
  FOR _grant IN  -- revokes the default privileges first
    SELECT p.oid = _old AS is_kept, a.grantee::regrole AS role, a.is_grantable
      FROM pg_proc p, aclexplode(p.proacl) a
     WHERE p.oid IN (_old, _new) AND a.grantee NOT IN (0, p.proowner)
     ORDER BY 1
  LOOP
    EXECUTE format(CASE WHEN NOT _grant.is_kept THEN 'REVOKE ALL ON FUNCTION %s FROM %s'
                        WHEN _grant.is_grantable THEN 'GRANT EXECUTE ON FUNCTION %s TO %s WITH GRANT OPTION'
                        ELSE 'GRANT EXECUTE ON FUNCTION %s TO %s' END, _new, _grant.role);
  END LOOP;
  -- grants.sql would otherwise revoke them, as it does on every new object.
  PERFORM set_config('pgcursus.old_objects', (current_setting('pgcursus.old_objects')::oid[] || _new::oid)::text, true);

  BEGIN
    DROP FUNCTION pgcursus.records_0_5;
  EXCEPTION WHEN dependent_objects_still_exist THEN
    EXECUTE format('CREATE OR REPLACE FUNCTION pgcursus.records_0_5(%s) RETURNS %s LANGUAGE sql STABLE AS %L',
                   pg_get_function_arguments(_old), pg_get_function_result(_old),
                   'SELECT * FROM pgcursus.records($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)');
    COMMENT ON FUNCTION pgcursus.records_0_5 IS 'Calls records(), for views that were created before release 0.6.';
  END;
END
$$;
