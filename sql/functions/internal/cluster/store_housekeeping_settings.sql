-- store_housekeeping_settings: records the settings of the housekeeping leader. They stay in effect after it has stopped.
--
-- Arguments: _settings  an object with the columns of housekeeping_settings. Other keys are ignored.
-- Tables:    housekeeping_settings (written).
--
-- The commit does not wait for a standby. A standby that has any later commit has this one too.
CREATE OR REPLACE FUNCTION pgcursus_internal.store_housekeeping_settings(_settings jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _old pgcursus_internal.housekeeping_settings;
BEGIN
  PERFORM set_config('synchronous_commit', 'local', true);
  DELETE FROM housekeeping_settings s WHERE s IS DISTINCT FROM jsonb_populate_record(s, _settings) RETURNING s.* INTO _old;
  IF FOUND THEN
    INSERT INTO housekeeping_settings SELECT * FROM jsonb_populate_record(_old, _settings);
  END IF;
END
$$;
