-- sql_role: the role for which the calling session acts.
--
-- Arguments: none.
-- Returns:   the role of SET ROLE while there is one, else the one that has logged in.
-- Errors:    none.
-- Tables:    none.
--
-- Not current_user, which is the owner in every function that asks. Not session_user, since a pool logs in as one
-- role for many: it takes up the right one by SET ROLE, and gives up the others' rights with that. Who may SET ROLE
-- has the rights of that role anyway. A function of an application that is SECURITY DEFINER does not lend the rights
-- of its owner, as nobody below it can tell who that is.
CREATE OR REPLACE FUNCTION pgcursus.sql_role()
RETURNS name
LANGUAGE sql STABLE PARALLEL RESTRICTED
AS $$
  SELECT coalesce(nullif(pg_catalog.current_setting('role'), 'none')::name, session_user)
$$;
