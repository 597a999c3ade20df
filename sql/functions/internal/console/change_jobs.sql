-- change_jobs: does the work of cancel_job() or run_job_now() for a broker's client, and audits it.
--
-- Arguments: _action  cancel_job or run_job_now; _may_write  as in cancel_queue_job().
-- Returns:   a row for each distinct ID: is_done  the result of that function; state  the job's state afterwards.
-- Errors:    as existing_queue().
-- Tables:    topic_definitions (read), and as cancel_queue_job(), end_job_backoff() and audit().
CREATE OR REPLACE FUNCTION pgcursus_internal.change_jobs(
  _group text, _topic text, _action text, _ids bigint[], _may_write boolean)
RETURNS TABLE (id bigint, is_done boolean, state text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _queue  pgcursus_internal.group_definitions;
  _source pgcursus_internal.topic_definitions;
  _done   bigint[];
BEGIN
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));
  _queue := existing_queue(_group, _topic);
  SELECT t.* INTO _source FROM topic_definitions t WHERE t.name = _topic;
  FOR id IN SELECT DISTINCT unnest(_ids) ORDER BY 1 LOOP  -- one order, so that concurrent calls do not deadlock
    IF _action = 'cancel_job' THEN
      is_done := cancel_queue_job(_queue, _source, id, _may_write);
    ELSE
      is_done := end_job_backoff(_queue, _source, id);
    END IF;
    IF is_done THEN
      _done := _done || id;
    END IF;
    state := (find_job(_queue.group_id, _source.log_id, id)).state;
    RETURN NEXT;
  END LOOP;
  IF _done IS NOT NULL THEN
    PERFORM audit(_action, 'group', _group, jsonb_build_object('topic', _topic, 'ids', _done));
  END IF;
END
$$;
