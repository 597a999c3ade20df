-- client_principal: returns the principal of the client for which a broker makes the current call.
--
-- Returns:   NULL for an unauthenticated client, for the broker's own work, and in SQL sessions.
--
-- broker/db/control.c sets it. Any role can change a setting, so it is believed only of a role that may act as a broker.
CREATE OR REPLACE FUNCTION pgcursus_internal.client_principal()
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN has_function_privilege(pgcursus_internal.sql_role(), 'pgcursus_internal.store_broker_limits(jsonb)', 'EXECUTE')
              THEN nullif(current_setting('pgcursus.principal', true), '') END
$$;
