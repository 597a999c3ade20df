-- list_jobs_as: implements list_jobs() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.list_jobs_as(
  _ticket text, _group text, _topic text, _state text, _event_type text, _max_jobs int, _page text,
  OUT jobs pgcursus.job_details[], OUT next_page text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _caller  CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _found   pgcursus_internal.topic_definitions;
  _queue   pgcursus_internal.group_definitions;
  _letters pg_catalog.text;
BEGIN
  PERFORM check_group_name(_group), authorize(_caller, 'consume', 'group', _group);
  _found := readable_topic(_caller, 'consume', _topic, NULL);
  _queue := queue_of_topic(_group, _found);
  IF _state NOT IN ('scheduled', 'waiting', 'running', 'retrying', 'dead') THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid state "%s": expected scheduled, waiting, running, retrying or dead', _state);
  ELSIF _max_jobs IS NULL OR _max_jobs NOT BETWEEN 1 AND 1000 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid max_jobs %s: expected 1 to 1000', coalesce(_max_jobs::text, 'NULL'));
  ELSIF _queue.name IS NULL THEN
    jobs := '{}';
    RETURN;
  END IF;
  SELECT t.name INTO _letters FROM topic_definitions t WHERE _state = 'dead' AND t.name = dead_letter_topic_name(_found.name, '.dlq');
  IF FOUND THEN
    PERFORM readable_topic(_caller, 'fetch', _letters, NULL);
  END IF;
  SELECT p.* INTO jobs, next_page
    FROM page_of_jobs(_group => _queue, _log_id => _found.log_id, _letters => _letters, _state => _state,
                      _event_type => _event_type, _max_jobs => _max_jobs, _page => _page, _max_bytes => 256) p;
  IF jobs IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = format('invalid page "%s"', left(_page, 100)),
      HINT = 'Pass the next_page of a call with the same state.';
  END IF;
END
$$;
