-- change_job_as: implements cancel_job() and run_job_now() for the role that _ticket proves; see verified_caller().
--
-- Arguments: _cancels  false: run_job_now().
CREATE OR REPLACE FUNCTION pgcursus_internal.change_job_as(_ticket text, _group text, _topic text, _id bigint, _cancels boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _caller CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _found  CONSTANT pgcursus_internal.topic_definitions := worker_topic(_caller, _group, _topic);
  _queue  pgcursus_internal.group_definitions;
BEGIN
  PERFORM queue_of_topic(_group, _found);
  PERFORM lock_queue(_group, ARRAY[_found.name], _caller);
  _queue := existing_queue(_group, _found.name);
  IF _cancels THEN
    RETURN cancel_queue_job(_queue, _found, _id, may_publish(_caller, _found));
  END IF;
  RETURN end_job_backoff(_queue, _found, _id);
END
$$;
