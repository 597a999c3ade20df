-- begin_connector_grant: checks and audits a grant to connectors or its revocation, and waits for a step in progress.
--
-- Arguments: _catalog  pg_class or pg_proc; _object; _operation  grant_connector or revoke_connector.
-- Returns:   the object's owner and schema, quoted.
-- Errors:    wrong_object_type; insufficient_privilege unless the role has the owner's privileges.
-- Tables:    as audit().
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_connector_grant(
  _ticket text, _catalog regclass, _object oid, _operation text, OUT owner text, OUT schema text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _found pg_catalog.record;
BEGIN
  SELECT o.* INTO _found
    FROM (SELECT 'table' AS kind, c.relowner AS owner, c.relnamespace AS schema FROM pg_class c
           WHERE _catalog = 'pg_class'::regclass AND c.oid = _object AND c.relkind IN ('r', 'p')
           UNION ALL
          SELECT 'function', p.proowner, p.pronamespace FROM pg_proc p
           WHERE _catalog = 'pg_proc'::regclass AND p.oid = _object AND p.prokind = 'f' AND p.pronargs = 1
             AND p.proargtypes[0] = 'pgcursus.log_record[]'::regtype) o;
  IF NOT FOUND OR _operation NOT IN ('grant_connector', 'revoke_connector') THEN
    RAISE EXCEPTION USING ERRCODE = 'wrong_object_type',
      MESSAGE = format('%s is neither a table nor a function with one argument of type pgcursus.log_record[]',
                       pg_describe_object(_catalog, _object, 0));
  ELSIF NOT has_privileges_of(verified_caller(_ticket), pg_get_userbyid(_found.owner)) THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('must be owner of %s', pg_describe_object(_catalog, _object, 0));
  END IF;
  PERFORM pg_advisory_xact_lock(1885823847, _object::int);
  PERFORM audit(_operation, _found.kind, (pg_identify_object(_catalog, _object, 0)).identity);
  owner := _found.owner::regrole::text;
  schema := _found.schema::regnamespace::text;
END
$$;
