-- describe_job_as: implements describe_job() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_job_as(_ticket text, _group text, _topic text, _id bigint)
RETURNS pgcursus.job_details
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _caller  CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _found   pgcursus_internal.topic_definitions;
  _letters pgcursus_internal.topic_definitions;
BEGIN
  PERFORM check_group_name(_group), authorize(_caller, 'consume', 'group', _group);
  _found := readable_topic(_caller, 'consume', _topic, NULL);
  SELECT t.* INTO _letters FROM topic_definitions t WHERE t.name = dead_letter_topic_name(_found.name, '.dlq');
  RETURN find_job_details(
    queue_of_topic(_group, _found), _found.log_id, _id,
    CASE WHEN _letters.name IS NULL THEN NULL
         WHEN find_denial(_caller, 'fetch', 'topic', _letters.name, _letters) IS NULL THEN _letters.name END);
END
$$;
