-- drop_user_as: implements drop_user() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_user_as(_ticket text, principal text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.drop_user');
  PERFORM force_synchronous_commit();
  DELETE FROM users u WHERE u.principal = drop_user_as.principal;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  PERFORM credentials_changed(drop_user_as.principal);
  PERFORM audit('delete_user', 'user', drop_user_as.principal);
  RETURN true;
END
$$;
