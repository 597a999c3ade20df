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
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.set_audit_retention_as(pgcursus_internal.caller_ticket(), retention);
END
$$;
