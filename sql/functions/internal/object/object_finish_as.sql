-- object_finish_as: implements object_finish() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.object_finish_as(_ticket text, upload bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _byte_count bigint := upload_for_role(verified_caller(_ticket), object_finish_as.upload);
BEGIN
  PERFORM finish_object(object_finish_as.upload, _byte_count);
  RETURN _byte_count;
END
$$;
