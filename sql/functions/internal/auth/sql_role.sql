-- sql_role: returns the role set by SET ROLE, or else the session user.
-- session_user would be wrong for connection pools that log in as one role and switch with SET ROLE. The session may be
-- running another role's code, so this role alone must not authorize anything; see verified_caller().
-- A connector's step runs in a broker's session, but acts as the owner of its table or function.
CREATE OR REPLACE FUNCTION pgcursus_internal.sql_role()
RETURNS name
LANGUAGE sql STABLE PARALLEL RESTRICTED
AS $$
  SELECT coalesce(CASE WHEN pg_catalog.pg_current_xact_id_if_assigned() IS NOT NULL THEN pgcursus_internal.connector_role() END,
                  nullif(pg_catalog.current_setting('role'), 'none')::name, session_user)
$$;
