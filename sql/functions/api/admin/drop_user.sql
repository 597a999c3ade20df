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
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.drop_user_as(pgcursus_internal.caller_ticket(), principal);
END
$$;
