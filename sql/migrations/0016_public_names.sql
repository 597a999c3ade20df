-- The public functions that delete are named drop_*, and their arguments have no underscore.
-- Administrators' grants are kept. A new installation has no functions yet, so nothing is done there.

DO $$
DECLARE
  _acl_entry CONSTANT text := 'resource_type text, resource_name text, principal text, operation text, '
                              'permission text, pattern_type text, host text';
  _change record;
  _old    pg_proc;
  _new    regprocedure;
  _grant  record;
BEGIN
  IF to_regproc('pgcursus.remove_user') IS NULL THEN
    RETURN;
  END IF;
  ALTER FUNCTION pgcursus.delete_bucket RENAME TO drop_bucket;
  ALTER FUNCTION pgcursus.remove_outbox RENAME TO drop_outbox;
  ALTER FUNCTION pgcursus_internal.drop_user RENAME TO delete_user;

  -- PostgreSQL cannot rename an argument. Each of these functions is replaced by an empty one with the new signature
  -- and the old grants. The function files supply its body later in this transaction.
  FOR _change IN
    SELECT * FROM (VALUES
      ('remove_user', 'drop_user', 'principal text', 'boolean'),
      ('set_user', 'set_user',
       'principal text, permissions text[], scram_sha256 text, scram_sha512 text, replace boolean', 'boolean'),
      ('set_client_quota', 'set_client_quota', 'principal text, client_id text, rates jsonb', 'void'),
      ('set_quota_config', 'set_quota_config', 'enforces boolean, rates jsonb', 'void'),
      ('add_acl_entries', 'add_acl_entry', _acl_entry, 'boolean'),
      ('remove_acl_entries', 'drop_acl_entry', _acl_entry, 'boolean')) c (old_name, new_name, arguments, result)
  LOOP
    SELECT p.* INTO STRICT _old FROM pg_proc p WHERE p.oid = ('pgcursus.' || _change.old_name)::regproc;
    EXECUTE format('DROP FUNCTION pgcursus.%I', _change.old_name);
    EXECUTE format('CREATE FUNCTION pgcursus.%I(%s) RETURNS %s LANGUAGE plpgsql AS %L',
                   _change.new_name, _change.arguments, _change.result, 'BEGIN END');
    _new := ('pgcursus.' || _change.new_name)::regproc;

    -- Remove what ALTER DEFAULT PRIVILEGES has added. grants.sql revokes the privileges of PUBLIC.
    FOR _grant IN
      SELECT a.grantee::regrole FROM pg_proc p, aclexplode(p.proacl) a
       WHERE p.oid = _new AND a.grantee NOT IN (0, p.proowner)
    LOOP
      EXECUTE format('REVOKE EXECUTE ON FUNCTION %s FROM %s', _new, _grant.grantee);
    END LOOP;
    FOR _grant IN
      SELECT r.rolname, a.is_grantable FROM aclexplode(_old.proacl) a JOIN pg_roles r ON r.oid = a.grantee
       WHERE a.grantee <> _old.proowner
         -- Brokers call the internal functions for ACLs instead.
         AND NOT (_change.arguments = _acl_entry AND r.rolname ~ '^pgcursus(_.+)?_broker$')
    LOOP
      EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %I %s', _new, _grant.rolname,
                     CASE WHEN _grant.is_grantable THEN 'WITH GRANT OPTION' END);
    END LOOP;
    -- grants.sql would revoke all grants on a function that this transaction has created; see prepare.sql.
    PERFORM set_config('pgcursus.old_objects', (current_setting('pgcursus.old_objects')::oid[] || _new::oid)::text, true);
  END LOOP;
END
$$;
