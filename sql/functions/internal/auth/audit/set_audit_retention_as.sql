-- set_audit_retention_as: implements set_audit_retention() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.set_audit_retention_as(_ticket text, retention interval)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.set_audit_retention');
  PERFORM check_initial_rows();
  IF retention IS NULL OR retention NOT BETWEEN interval '1 day' AND interval '100 years' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid audit retention "%s": expected 1 day to 100 years', retention);
  END IF;
  UPDATE cluster_settings s SET audit_retention = retention WHERE s.audit_retention <> retention;
  PERFORM audit('set_audit_retention', 'cluster', NULL, jsonb_build_object('retention', retention));
END
$$;
