-- job_status_as: implements job_status() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.job_status_as(_ticket text, _group text, _topic text, _id bigint)
RETURNS pgcursus.job_state
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _caller CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _found  pgcursus_internal.topic_definitions;
BEGIN
  PERFORM check_group_name(_group), authorize(_caller, 'consume', 'group', _group);
  _found := readable_topic(_caller, 'consume', _topic, NULL);
  RETURN find_job((queue_of_topic(_group, _found)).group_id, _found.log_id, _id);
END
$$;
