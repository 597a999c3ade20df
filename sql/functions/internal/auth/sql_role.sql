-- sql_role: returns the role set by SET ROLE, or else the session user.
--
-- current_user would be the owner inside SECURITY DEFINER functions, and session_user is wrong for connection pools
-- that log in as one role and switch with SET ROLE. An application's own SECURITY DEFINER function does not lend its
-- owner's privileges, because that owner cannot be determined here.
--
-- A connector's step runs in a broker's session, but acts as the owner of its table or function.
CREATE OR REPLACE FUNCTION pgcursus_internal.sql_role()
RETURNS name
LANGUAGE sql STABLE PARALLEL RESTRICTED
AS $$
  SELECT coalesce(CASE WHEN pg_catalog.pg_current_xact_id_if_assigned() IS NOT NULL THEN pgcursus_internal.connector_role() END,
                  nullif(pg_catalog.current_setting('role'), 'none')::name, session_user)
$$;
