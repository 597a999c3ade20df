-- reset_offset() can create a group.

-- PostgreSQL cannot add an argument. As in 0016, the function is replaced by an empty one with the old grants.
DO $$
DECLARE
  _change record;
  _new    regprocedure;
  _grant  record;
BEGIN
  FOR _change IN
    SELECT p.oid, p.proname, p.proowner, p.proacl, pg_get_function_arguments(p.oid) || c.added AS arguments,
           pg_get_function_result(p.oid) AS result
      FROM (VALUES ('reset_offset(text, text, int, text, boolean, boolean)', ', create_group boolean DEFAULT false')) AS c (signature, added)
      JOIN pg_proc p ON p.oid = to_regprocedure('pgcursus.' || c.signature)
  LOOP
    EXECUTE format('DROP FUNCTION %s', _change.oid::regprocedure);
    EXECUTE format('CREATE FUNCTION pgcursus.%I(%s) RETURNS %s LANGUAGE plpgsql AS %L',
                   _change.proname, _change.arguments, _change.result, 'BEGIN END');
    _new := ('pgcursus.' || _change.proname)::regproc;
    FOR _grant IN
      SELECT a.grantee::regrole FROM pg_proc p, aclexplode(p.proacl) a WHERE p.oid = _new AND a.grantee NOT IN (0, p.proowner)
    LOOP
      EXECUTE format('REVOKE EXECUTE ON FUNCTION %s FROM %s', _new, _grant.grantee);
    END LOOP;
    FOR _grant IN
      SELECT a.grantee::regrole, a.is_grantable FROM aclexplode(_change.proacl) a WHERE a.grantee NOT IN (0, _change.proowner)
    LOOP
      EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s %s', _new, _grant.grantee,
                     CASE WHEN _grant.is_grantable THEN 'WITH GRANT OPTION' END);
    END LOOP;
    PERFORM set_config('pgcursus.old_objects', (current_setting('pgcursus.old_objects')::oid[] || _new::oid)::text, true);
  END LOOP;
END
$$;

DROP FUNCTION IF EXISTS pgcursus_internal.reset_group_offsets;
