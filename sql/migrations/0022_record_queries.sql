-- SQL reads packed topics, and records() gets further arguments.

COMMENT ON COLUMN pgcursus_internal.topic_definitions.is_packed IS 'pgcursus.storage.format is packed. Never changes.';

-- PostgreSQL cannot add an argument. As in 0016, the function is replaced by an empty one with the old grants.
DO $$
DECLARE
  _old       CONSTANT regprocedure := to_regprocedure('pgcursus.records(text, int, bigint, timestamptz, int)');
  _arguments CONSTANT text := pg_get_function_arguments(_old);
  _result    CONSTANT text := pg_get_function_result(_old);
  _new       regprocedure;
  _grant     record;
BEGIN
  IF _old IS NULL THEN
    RETURN;
  END IF;
  ALTER FUNCTION pgcursus.records RENAME TO records_0_1;
  EXECUTE format('CREATE FUNCTION pgcursus.records(%s, until timestamptz DEFAULT NULL, key bytea DEFAULT NULL,'
                 ' last int DEFAULT NULL, timestamp_since timestamptz DEFAULT NULL, timestamp_until timestamptz DEFAULT NULL)'
                 ' RETURNS %s LANGUAGE sql AS %L', _arguments, _result, 'SELECT * FROM pgcursus.records_0_1($1)');
  _new := 'pgcursus.records'::regproc;

  -- Remove what ALTER DEFAULT PRIVILEGES has added. grants.sql revokes the privileges of PUBLIC.
  FOR _grant IN
    SELECT a.grantee::regrole FROM pg_proc p, aclexplode(p.proacl) a WHERE p.oid = _new AND a.grantee NOT IN (0, p.proowner)
  LOOP
    EXECUTE format('REVOKE EXECUTE ON FUNCTION %s FROM %s', _new, _grant.grantee);
  END LOOP;
  -- The new function calls the others as its caller.
  FOR _grant IN
    SELECT a.grantee::regrole, a.is_grantable FROM pg_proc p, aclexplode(p.proacl) a
     WHERE p.oid = _old AND a.grantee NOT IN (0, p.proowner)
  LOOP
    EXECUTE format('GRANT EXECUTE ON FUNCTION %s, pgcursus.text_of, pgcursus.json_of, pgcursus_internal.other_headers TO %s %s',
                   _new, _grant.grantee, CASE WHEN _grant.is_grantable THEN 'WITH GRANT OPTION' END);
  END LOOP;
  -- grants.sql would revoke all grants on a function that this transaction has created; see prepare.sql.
  PERFORM set_config('pgcursus.old_objects', (current_setting('pgcursus.old_objects')::oid[] || _new::oid)::text, true);

  -- An application's view refers to the old function by OID, and only its owner can change that.
  BEGIN
    DROP FUNCTION pgcursus.records_0_1;
  EXCEPTION WHEN dependent_objects_still_exist THEN
    EXECUTE format('CREATE OR REPLACE FUNCTION pgcursus.records_0_1(%s) RETURNS %s LANGUAGE sql STABLE AS %L',
                   _arguments, _result, 'SELECT * FROM pgcursus.records($1, $2, $3, $4, $5)');
    COMMENT ON FUNCTION pgcursus.records_0_1 IS 'Calls records(), for views that were created with release 0.1.';
  END;
END
$$;

-- As in 0018, the view that calls fail_packed_topic() is emptied. It gets its definition back from sql/views.
DO $$
BEGIN
  IF to_regclass('pgcursus.records') IS NOT NULL THEN
    EXECUTE (SELECT format('CREATE OR REPLACE VIEW pgcursus.records AS SELECT %s WHERE false',
                           string_agg(format('NULL::%s%s AS %I', format_type(a.atttypid, a.atttypmod),
                                             ' COLLATE ' || nullif(a.attcollation, 0)::regcollation, a.attname), ', ' ORDER BY a.attnum))
               FROM pg_attribute a
              WHERE a.attrelid = to_regclass('pgcursus.records') AND a.attnum > 0);
  END IF;
END
$$;

-- These are removed, or get another result.
DROP FUNCTION IF EXISTS
  pgcursus_internal.fail_packed_topic, pgcursus_internal.page_starts, pgcursus_internal.readable_records,
  pgcursus_internal.records_as;
