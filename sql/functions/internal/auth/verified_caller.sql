-- verified_caller: verifies a ticket from caller_ticket(), and returns the caller to authorize.
-- Returns:   a caller with acting_roles().
-- Errors:    insufficient_privilege for an invalid ticket; as check_initial_rows().
-- Tables:    cluster_settings, acl_entries (read).
-- PostgreSQL often runs one role's code in another role's session: in SECURITY DEFINER functions and triggers, foreign
-- key actions, ANALYZE, REINDEX and REFRESH. A SECURITY DEFINER function cannot see which role has called it. A public
-- function therefore runs as its caller, and passes a ticket to an internal one that runs as the owner. A role can obtain
-- only its own ticket, which is valid for one statement.
CREATE OR REPLACE FUNCTION pgcursus_internal.verified_caller(_ticket text)
RETURNS pgcursus_internal.sql_caller
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _role          CONSTANT text := substr(_ticket, 65);
  _roles         name[];
  _may_have_acls boolean;
BEGIN
  SELECT s.may_have_acls INTO _may_have_acls FROM access_settings() s WHERE ticket_for(_role, s.signing_secret) = _ticket;
  IF NOT FOUND THEN
    PERFORM check_initial_rows();
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', MESSAGE = 'invalid caller ticket',
      HINT = 'Call the functions in schema pgcursus instead.';
  END IF;
  _roles := acting_roles(_role::name);
  IF cardinality(_roles) > 1 OR current_setting('pgcursus.acting_role', true) <> '' THEN  -- for audit()
    PERFORM set_config('pgcursus.acting_role', signed_setting('pgcursus.acting_role', _roles[2], statement_timestamp()), true);
  END IF;
  -- These settings tell prepare_append() that a broker does part of its work, and any role can set them.
  IF concat(current_setting('pgcursus.log_epoch', true), current_setting('pgcursus.busy_partition', true)) <> '' THEN
    PERFORM set_config('pgcursus.log_epoch', '', true), set_config('pgcursus.busy_partition', '', true)
       FROM unnest(_roles) r WHERE NOT has_function_privilege(r, 'pgcursus_internal.check_log_epoch'::regproc, 'EXECUTE');
  END IF;
  RETURN ROW(_roles, _may_have_acls)::sql_caller;
END
$$;
