-- object_begin_as: implements object_begin() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.object_begin_as(_ticket text, store text, name text, content_type text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN begin_object(store_for_role(verified_caller(_ticket), 'write_store', object_begin_as.store),
                      object_begin_as.name, object_begin_as.content_type);
END
$$;
