-- may_drain: prepares a transaction that moves published records into the log.
--
-- Arguments: none.
-- Returns:   false while a synchronous standby is missing: the commit would wait for it, and others for the commit.
-- Errors:    object_not_in_prerequisite_state above READ COMMITTED, where nobody sees what others commit meanwhile.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.may_drain()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = 'published records are moved into the log at READ COMMITTED only';
  END IF;
  -- Nobody may read what a crash could take back.
  IF current_setting('synchronous_commit') IN ('off', 'local') THEN
    PERFORM set_config('synchronous_commit', 'on', true);
  END IF;
  PERFORM note_standbys();
  RETURN coalesce(current_setting('pgcursus.standby_is_missing', true), '') <> 'on';
END
$$;
