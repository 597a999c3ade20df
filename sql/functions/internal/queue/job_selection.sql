-- Retrying, cancelling and discarding a selection of a queue's jobs.
--
-- Problem
--   An operator selects jobs by their IDs, by their task, or all of them. There can be millions, and workers wait while a
--   transaction changes jobs. Dead jobs are in another topic than the others, which the operator may not be allowed to read.
--
-- Design
--   change_selected_jobs() changes one page of the selection, and the caller repeats it in a new transaction. The pages are
--   those of page_of_jobs(). A retry visits the jobs in a backoff first, and the dead ones last: a job that it has returned
--   could otherwise fail again, and be retried twice. The dead jobs of all tasks need no listing, because
--   settle_dead_letters() has pages of its own. The token for those is letters:OFFSET, and letters: begins the dead jobs.
--   With IDs, that token leaves out the jobs that have died again since the operator saw them.
--
-- Invariants
--   * All jobs are selected only on request, and never because a list of IDs is NULL or empty.
--   * A page that needs a dead-letter topic which the caller may not read changes nothing.

-- change_jobs_as: implements change_jobs() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.change_jobs_as(
  _ticket text, _group text, _topic text, _action text, _ids bigint[], _event_type text, _all boolean, _state text, _page text,
  OUT changed bigint, OUT skipped bigint, OUT next_page text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _page_size CONSTANT int := 200;
  _caller    CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _found     CONSTANT pgcursus_internal.topic_definitions := worker_topic(_caller, _group, _topic);
  _queue     CONSTANT pgcursus_internal.group_definitions := lock_queue_of_topic(_group, _found, _caller);
  _letters   CONSTANT pgcursus_internal.topic_definitions := (SELECT t FROM dead_letter_topic_of(_topic) t);
  _result    pg_catalog.record;
BEGIN
  IF num_nonnulls(_ids, _event_type, nullif(_all, false)) <> 1 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'specify exactly one of ids, event_type and all_jobs';
  ELSIF _action IS NULL OR _action NOT IN ('retry', 'cancel', 'discard') THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid action "%s": expected retry, cancel or discard', _action);
  END IF;
  PERFORM check_job_state(_state), force_synchronous_commit();
  _result := change_selected_jobs(
    _queue, _found, _letters, _action => _action, _ids => _ids, _event_type => _event_type, _state => _state, _page => _page,
    _page_size => _page_size, _may_write => may_publish(_caller, _found),
    _may_read_letters => _letters.name IS NULL OR find_denial(_caller, 'fetch', 'topic', _letters.name, _letters) IS NULL);
  IF _result.problem = 'denied' THEN
    PERFORM readable_topic(_caller, 'fetch', _letters.name, NULL);  -- raises the error
  ELSIF _result.problem = 'invalid_page' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = format('invalid page "%s"', left(_page, 100)),
      HINT = 'Pass the next_page of a call with the same arguments.';
  END IF;
  changed := _result.changed;
  skipped := _result.skipped;
  next_page := _result.next_page;
END
$$;

-- change_selected_jobs: retries, cancels or discards a page of jobs; see change_jobs().
--
-- Arguments: _queue, _topic  as in cancel_queue_job(); _letters  the dead-letter topic, if it exists;
--            _ids, _event_type  the selection; both NULL: all jobs;
--            _page_size  the most jobs to list; _may_write  as in cancel_queue_job().
-- Returns:   as change_jobs(), and unsettled_ids, dead_ids  the changed jobs, except the dead ones of all tasks;
--            problem  denied or invalid_page; nothing has changed then.
-- Tables:    as page_of_jobs(), settle_dead_letters() and change_listed_jobs().
CREATE OR REPLACE FUNCTION pgcursus_internal.change_selected_jobs(
  _queue pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions,
  _letters pgcursus_internal.topic_definitions, _action text, _ids bigint[], _event_type text, _state text, _page text,
  _page_size int, _may_write boolean, _may_read_letters boolean,
  OUT changed bigint, OUT skipped bigint, OUT next_page text, OUT unsettled_ids bigint[], OUT dead_ids bigint[], OUT problem text)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _letters_per_page CONSTANT int := 1000;
  _is_dead CONSTANT boolean :=
    coalesce(_state = 'dead', _action = 'discard' OR _action = 'retry' AND _ids IS NULL AND _page ~ '^(letters|dead):', false);
  _listed  record;
  _settled record;
  _dead    bigint[];
  _count   int;
BEGIN
  changed := 0;
  skipped := 0;
  IF _is_dead AND NOT _may_read_letters THEN
    problem := 'denied';
    RETURN;
  END IF;

  IF _ids IS NOT NULL THEN
    _ids := ARRAY(SELECT DISTINCT u.id FROM unnest(_ids) AS u (id) WHERE u.id IS NOT NULL);
    _count := cardinality(_ids);
    IF NOT _is_dead AND _state IS NOT NULL THEN
      _ids := jobs_in_state(_queue, _topic, _ids, _state);
    ELSIF NOT _is_dead AND _action = 'retry' THEN
      _dead := jobs_in_state(_queue, _topic, _ids, 'dead');
    END IF;
  ELSIF _is_dead AND _event_type IS NULL AND _action <> 'cancel' THEN
    IF _page COLLATE "C" !~ '^letters:[0-9]{0,18}$' THEN
      problem := 'invalid_page';
    ELSIF _letters.name IS NOT NULL THEN
      _settled := settle_dead_letters(_queue, _topic, _letters.log_id, dead_letter_action(_action), NULL,
                                      nullif(split_part(_page, ':', 2), '')::bigint, _letters_per_page, _may_write);
      changed := _settled.settled;
      next_page := 'letters:' || _settled.continue_before;
      skipped := CASE WHEN next_page IS NULL THEN _settled.skipped ELSE 0 END;  -- each page examines the earlier ones again
    END IF;
    RETURN;
  ELSE
    _listed := page_of_jobs(
      _group => _queue, _log_id => _topic.log_id, _letters => _letters.name,
      _state => CASE WHEN _is_dead THEN 'dead' WHEN _action = 'retry' THEN coalesce(_state, 'retrying') ELSE _state END,
      _event_type => _event_type, _max_jobs => _page_size, _page => nullif(_page, 'letters:'), _max_bytes => 0);
    IF _listed.jobs IS NULL THEN
      problem := 'invalid_page';
      RETURN;
    END IF;
    next_page := coalesce(_listed.next_page, CASE WHEN _action = 'retry' AND _state IS NULL AND NOT _is_dead THEN 'letters:' END);
    _count := cardinality(_listed.jobs);
    IF _count = 0 AND next_page = 'letters:' AND _may_read_letters THEN  -- an empty result would suggest that no job has failed
      SELECT r.* INTO changed, skipped, next_page, unsettled_ids, dead_ids, problem
        FROM change_selected_jobs(_queue, _topic, _letters, _action, NULL, _event_type, NULL, 'letters:', _page_size, _may_write, true) r;
      RETURN;
    END IF;
    _ids := ARRAY(SELECT j.id FROM unnest(_listed.jobs) j WHERE j.id IS NOT NULL);  -- a letter that a client wrote has none
  END IF;

  IF _is_dead THEN
    _dead := _ids;
  END IF;
  IF _dead <> '{}' AND NOT _may_read_letters THEN
    problem := 'denied';
    RETURN;
  ELSIF _dead <> '{}' AND _action <> 'cancel' AND _letters.name IS NOT NULL THEN
    SELECT s.settled, s.settled_ids INTO changed, dead_ids
      FROM settle_dead_letters(_queue, _topic, _letters.log_id, dead_letter_action(_action), _dead,
                               substring(_page COLLATE "C" FROM '^letters:([0-9]{1,18})$')::bigint, NULL, _may_write) s;
  END IF;
  IF NOT _is_dead AND _action <> 'discard' THEN
    unsettled_ids := (change_listed_jobs(_queue, _topic, _action, _ids, _may_write)).changed;
    changed := changed + cardinality(unsettled_ids);
  END IF;
  skipped := greatest(_count - changed, 0);  -- a job can have several dead letters
END
$$;

-- dead_letter_action (private): returns the action of settle_dead_letters() for retry or discard.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_action(_action text)
RETURNS text
LANGUAGE sql IMMUTABLE
RETURN CASE _action WHEN 'retry' THEN 'redrive' ELSE _action END;

-- jobs_in_state (private): returns those of some jobs that are in a state.
--
-- Tables:    as find_job().
CREATE OR REPLACE FUNCTION pgcursus_internal.jobs_in_state(
  _queue pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions, _ids bigint[], _state text)
RETURNS bigint[]
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN ARRAY(SELECT u.id FROM unnest(_ids) AS u (id), find_job(_queue.group_id, _topic.log_id, u.id) j WHERE j.state = _state);
END
$$;
