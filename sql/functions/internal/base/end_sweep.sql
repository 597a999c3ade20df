-- end_sweep: remembers how far a housekeeping step has searched since its call of sweep_start().
--
-- Arguments: _setting  as sweep_start(); _position  the step has dealt with the rows before this time.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.end_sweep(_setting text, _position timestamptz)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM set_config(_setting, (current_setting(_setting)::jsonb || jsonb_build_object('position', _position))::text, false);
END
$$;
