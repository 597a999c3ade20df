-- check_connector_step: admits only a connector of its table or function to a gateway, and applies the owner's settings.
--
-- Errors:    insufficient_privilege.
-- Tables:    connector_steps (read), and as role_settings().
--
-- Default privileges, or a restore without privileges, can let other roles execute a gateway. The gateway therefore pins
-- its search_path until this check has passed. The settings last until the end of the security-restricted operation;
-- local ones would end with this function.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_connector_step(_object oid)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _role   pg_catalog.name;
  _schema pg_catalog.regnamespace;
  _name   pg_catalog.text;
  _value  pg_catalog.text;
BEGIN
  SELECT s.role, p.pronamespace::regnamespace INTO _role, _schema
    FROM connector_steps s
    JOIN pg_proc p ON p.oid = s.gateway
   WHERE s.xid = pg_current_xact_id_if_assigned() AND s.object = _object;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', MESSAGE = 'only a connector may call this function';
  END IF;
  FOR _name, _value IN SELECT s.name, s.value FROM role_settings(_role, _schema) s LOOP
    BEGIN
      PERFORM pg_catalog.set_config(_name, _value, false);  -- qualified, because this changes the search_path
    EXCEPTION WHEN invalid_parameter_value OR syntax_error_or_access_rule_violation THEN
      NULL;  -- a new session also ignores a default that has become invalid
    END;
  END LOOP;
END
$$;
