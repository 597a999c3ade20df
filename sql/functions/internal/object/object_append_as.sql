-- object_append_as: implements object_append() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.object_append_as(_ticket text, upload bigint, data bytea)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN append_to_object(object_append_as.upload, upload_for_role(verified_caller(_ticket), object_append_as.upload),
                          coalesce(object_append_as.data, ''));
END
$$;
