-- notify_relay: notifies the outbox relay when the calling transaction commits, once per transaction.
--
-- Arguments: none.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    outbox_relay_is_stand_in (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.notify_relay()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF coalesce(current_setting('pgcursus.relay_notified', true), '') = '' THEN
    -- The second test matters only after a restart, until the relay runs again; see set_relay_idle().
    IF pg_sequence_last_value('outbox_relay_is_stand_in') = 1 AND current_setting('max_prepared_transactions') = '0' THEN
      PERFORM pg_notify(stand_in_channel(), '');
    ELSE
      PERFORM notify_brokers('control', 'staged');
    END IF;
    PERFORM set_config('pgcursus.relay_notified', 'yes', true);
  END IF;
END
$$;
