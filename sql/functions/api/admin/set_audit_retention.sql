-- set_audit_retention: sets how long the audit log keeps its events. The initial value is 90 days.
--
-- Arguments: retention  from 1 day to 100 years.
-- Example:   SELECT pgcursus.set_audit_retention('1 year');
-- Errors:    22023 invalid_parameter_value.
-- Tables:    cluster_settings, audit_events (written).
--
-- Only the schema's owner may call it. It is not a broker setting, because a broker could then erase the log.
CREATE OR REPLACE FUNCTION pgcursus.set_audit_retention(retention interval)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM check_initial_rows();
  IF retention IS NULL OR retention NOT BETWEEN interval '1 day' AND interval '100 years' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid audit retention "%s": expected 1 day to 100 years', retention);
  END IF;
  UPDATE cluster_settings s SET audit_retention = retention WHERE s.audit_retention <> retention;
  PERFORM audit('set_audit_retention', 'cluster', NULL, jsonb_build_object('retention', retention));
END
$$;
