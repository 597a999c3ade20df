-- tell_drainer: notifies the outbox relay when the calling transaction commits, once per transaction.
--
-- Arguments: none.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.tell_drainer()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF coalesce(current_setting('pgcursus.drainer_is_told', true), '') = '' THEN
    PERFORM notify_brokers('control', 'staged');
    PERFORM set_config('pgcursus.drainer_is_told', 'yes', true);
  END IF;
END
$$;
