-- set_remote_delete_delay: sets how long an object in remote storage outlives its records.
--
-- Arguments: delay  from 0 to 100 years.
-- Example:   SELECT pgcursus.set_remote_delete_delay('7 days');
-- Errors:    22023 invalid_parameter_value.
-- Tables:    remote_store, audit_events (written).
--
-- For administrators. The delay protects the database's backups, so a broker's remote_delete_delay_ms only raises it. To
-- shorten it, lower that setting on all brokers first.
CREATE OR REPLACE FUNCTION pgcursus.set_remote_delete_delay(delay interval)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.set_remote_delete_delay_as(pgcursus_internal.caller_ticket(), delay);
END
$$;
