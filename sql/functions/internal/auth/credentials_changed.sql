-- credentials_changed: revokes what was obtained with a user's previous password, and notifies the brokers.
--
-- Tables:    delegation_tokens, console_sessions (written).
--
-- The caller has updated or deleted the user's row, which serializes it with create_delegation_token().
CREATE OR REPLACE FUNCTION pgcursus_internal.credentials_changed(_principal text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  DELETE FROM delegation_tokens d WHERE _principal IN (d.owner, d.requester);
  DELETE FROM console_sessions s WHERE s.principal = _principal;
  PERFORM notify_brokers('control', 'users');
END
$$;
