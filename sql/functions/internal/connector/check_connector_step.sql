-- check_connector_step: ensures that a gateway function is called only by a connector of its table or function.
--
-- Errors:    insufficient_privilege.
-- Tables:    connector_steps (read).
--
-- Default privileges, or a restore without privileges, can let other roles execute a gateway.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_connector_step(_object oid)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM connector_steps s WHERE s.xid = pg_current_xact_id_if_assigned() AND s.object = _object) THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', MESSAGE = 'only a connector may call this function';
  END IF;
END
$$;
