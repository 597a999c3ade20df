-- notify_relay: notifies the outbox relay when the calling transaction commits, once per transaction.
--
-- Arguments: none.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.notify_relay()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF coalesce(current_setting('pgcursus.relay_notified', true), '') = '' THEN
    PERFORM notify_brokers('control', 'staged');
    PERFORM set_config('pgcursus.relay_notified', 'yes', true);
  END IF;
END
$$;
