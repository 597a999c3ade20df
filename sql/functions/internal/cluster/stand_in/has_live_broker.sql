-- has_live_broker: whether any broker is live. It does not read pg_locks if none is registered.
--
-- Tables:    broker_registrations (read), and as live_broker_keys().
CREATE OR REPLACE FUNCTION pgcursus_internal.has_live_broker()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM broker_registrations) THEN
    RETURN false;
  END IF;
  RETURN EXISTS (SELECT FROM broker_registrations b WHERE b.lock_key = ANY ((SELECT live_broker_keys())::int[]));
END
$$;
