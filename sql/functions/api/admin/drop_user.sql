-- drop_user: removes a user, with its delegation tokens and console sessions.
--
-- Arguments: principal  the user name.
-- Returns:   false if the user does not exist.
-- Example:   SELECT pgcursus.drop_user('billing');
-- Tables:    users, delegation_tokens, console_sessions (written).
--
-- For administrators. Open connections of the user are rejected at their next request.
CREATE OR REPLACE FUNCTION pgcursus.drop_user(principal text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM force_synchronous_commit();
  DELETE FROM users u WHERE u.principal = drop_user.principal;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  PERFORM credentials_changed(drop_user.principal);
  PERFORM audit('delete_user', 'user', drop_user.principal);
  RETURN true;
END
$$;
