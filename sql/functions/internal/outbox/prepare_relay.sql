-- prepare_relay: prepares the current transaction for relaying outbox records.
--
-- Arguments: none.
-- Returns:   false while a synchronous standby is unavailable: the commit would block while holding partition locks.
-- Errors:    object_not_in_prerequisite_state above READ COMMITTED, where concurrent commits are invisible.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.prepare_relay()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = 'the outbox relay requires isolation level READ COMMITTED';
  END IF;
  -- Consumers must not read records that a crash could lose.
  IF current_setting('synchronous_commit') IN ('off', 'local') THEN
    PERFORM set_config('synchronous_commit', 'on', true);
  END IF;
  IF current_setting('synchronous_standby_names') <> '' THEN
    PERFORM check_standbys();
  END IF;
  RETURN coalesce(current_setting('pgcursus.standby_is_missing', true), '') <> 'on';
END
$$;
