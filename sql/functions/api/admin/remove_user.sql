-- remove_user: removes a user, with its delegation tokens and console sessions.
--
-- Arguments: _principal  the user name.
-- Returns:   false if the user does not exist.
-- Example:   SELECT pgcursus.remove_user('billing');
-- Tables:    users, delegation_tokens, console_sessions (written).
--
-- For administrators. Open connections of the user are rejected at their next request.
CREATE OR REPLACE FUNCTION pgcursus.remove_user(_principal text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM force_synchronous_commit();
  DELETE FROM users u WHERE u.principal = _principal;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  PERFORM credentials_changed(_principal);
  PERFORM audit('delete_user', 'user', _principal);
  RETURN true;
END
$$;
