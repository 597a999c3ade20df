-- publish_status_as: implements publish_status() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.publish_status_as(_ticket text, topic text, id bigint)
RETURNS pgcursus.publish_state
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _log_id CONSTANT bigint := (writable_topic(verified_caller(_ticket), topic, NULL)).log_id;
BEGIN
  RETURN locate_record(_log_id, CASE WHEN id > 0 THEN id END);
END
$$;
