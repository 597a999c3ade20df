-- is_authorized: the filter of the public views.
-- Arguments: _role  current_user, which needs no ticket because only the view acts on the result; otherwise as
--            find_denial().
-- Tables:    as find_denial().
CREATE OR REPLACE FUNCTION pgcursus_internal.is_authorized(_role name, _operation text, _resource text, _name text)
RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN find_denial(caller_with_roles(acting_roles(_role)), _operation, _resource, _name) IS NULL;
END
$$;
