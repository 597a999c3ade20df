-- sql_role: returns the role set by SET ROLE, or else the session user.
--
-- current_user would be the owner inside SECURITY DEFINER functions, and session_user is wrong for connection pools
-- that log in as one role and switch with SET ROLE. An application's own SECURITY DEFINER function does not lend its
-- owner's privileges, because that owner cannot be determined here.
CREATE OR REPLACE FUNCTION pgcursus_internal.sql_role()
RETURNS name
LANGUAGE sql STABLE PARALLEL RESTRICTED
AS $$
  SELECT coalesce(nullif(pg_catalog.current_setting('role'), 'none')::name, session_user)
$$;
