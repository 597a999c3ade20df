-- current_client: returns the client for which a broker makes the current call. The audit log and the limits use it.
--
-- Returns:   an object with the arguments of set_client(): principal, user, address and protocol. NULL for the broker's
--            own work and in SQL sessions.
CREATE OR REPLACE FUNCTION pgcursus_internal.current_client()
RETURNS jsonb
LANGUAGE sql STABLE
AS $$
  SELECT pgcursus_internal.verified_setting('pgcursus.client', now())::jsonb
$$;
