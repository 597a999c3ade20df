-- check_initial_rows: fails in a schema-only dump that has not been migrated, where a change of settings would do nothing.
--
-- Errors:    object_not_in_prerequisite_state.
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_initial_rows()
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM cluster_settings) THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = 'the tables of pgcursus are empty, as in a schema-only dump',
      HINT = 'Run "pgcursusd migrate", or start a broker.';
  END IF;
END
$$;
