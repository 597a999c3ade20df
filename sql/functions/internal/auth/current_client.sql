-- current_client: returns the client for which a broker makes the current call. The audit log and the limits use it.
--
-- Returns:   an object with the arguments of set_client(): principal, user, address and protocol. NULL for the broker's
--            own work and in SQL sessions.
--
-- Any role can change a setting, so it is believed only of a role that may call set_client().
CREATE OR REPLACE FUNCTION pgcursus_internal.current_client()
RETURNS jsonb
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN has_function_privilege(pgcursus_internal.sql_role(), 'pgcursus_internal.set_client(text, text, text, text)', 'EXECUTE')
              THEN nullif(current_setting('pgcursus.client', true), '')::jsonb END
$$;
