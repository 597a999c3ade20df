-- Management API: work queues, their jobs and their dead letters.
--
-- Problem
--   Operators inspect and repair queues from the console and the CLI. The public functions for that authorize the
--   database role, and not the broker's client. Jobs can also have large or binary payloads, and a queue can have more
--   dead letters than one request can process.
--
-- Design
--   The broker authorizes the client, and these functions call the same internal functions as the SQL API.
--   show_queue() reports the backlog. show_jobs(), show_job() and show_dead_letters() return jobs,
--   whose keys and payloads bytes_to_json() truncates. The broker first calls find_dead_letter_topic(), so that it can
--   authorize access to that topic too. change_client_jobs() retries, cancels or discards jobs. The history is read in
--   queue_history.sql.
--
-- Invariants
--   * These functions check no ACL for the broker's client, so readers and writers must not be allowed to execute them.
--   * lease_holder() returns only the ID of a group member. Any other holder is part of a receipt, and must stay
--     secret.
--   * change_client_jobs() takes the group's lock in shared mode before it looks up the queue.

-- show_queue: describes a work queue for the console and the CLI.
--
-- Returns:   topic_details  a JSON array of the rows of queue_backlog(), with job_counts() as states, and partitions;
--            member_list    as in show_group();
--            policy         the retry policy, the limits and the history, with durations in milliseconds.
-- Errors:    as existing_queue().
-- Tables:    topic_definitions (read), and as queue_backlog(), queue_policy(), count_python_workers() and the view members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_queue(_group text)
RETURNS TABLE (
  "group" text, is_paused boolean, is_ordered boolean, max_running int, max_running_per_key int, history_ms bigint,
  python_workers bigint, topics json, topic_details json, member_list json, policy json)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.name, p.is_paused, p.is_ordered, p.max_running, p.max_running_per_key, p.history_ms,
         count_python_workers(g.name, g.topics), to_json(g.topics),
         (SELECT coalesce(json_agg(b ORDER BY b.topic COLLATE "C"), '[]')
            FROM (SELECT t.topic, t.available AS waiting, t.running AS in_flight, t.delayed, t.scheduled, t.dead_letters,
                         t.has_more_dead_letters, t.held_since, t.oldest_waiting_at,
                         job_counts(t.scheduled, t.waiting, t.running, t.retrying) AS states,
                         (SELECT d.partition_count FROM topic_definitions d WHERE d.name = t.topic) AS partitions
                    FROM queue_backlog(_group) t) b),
         (SELECT coalesce(json_agg(to_jsonb(m) - 'group' ORDER BY m.member COLLATE "C"), '[]')
            FROM every_member m
           WHERE m."group" = _group),
         json_build_object('max_attempts', p.max_attempts, 'lease_ms', p.lease_ms, 'backoff_ms', p.backoff_ms,
                           'max_backoff_ms', p.max_backoff_ms, 'max_running', p.max_running,
                           'max_running_per_key', p.max_running_per_key, 'history_ms', p.history_ms,
                           'max_hold_ms', coalesce(p.max_hold_ms, (SELECT min(hold_limit_ms(g, t)) FROM topic_definitions t WHERE t.name = ANY (g.topics))))
    FROM existing_queue(_group, NULL) g, queue_policy(_group) p
$$;

-- show_jobs: returns a page of the unsettled jobs of a queue's topic, for the console and the CLI.
--
-- Arguments: _characters  the length to which keys and payloads are truncated; _key  NULL: any; the others as in list_jobs().
-- Returns:   jobs  a JSON array with columns of the view jobs, and member as in lease_holder(); next_page  as in list_jobs().
-- Errors:    PC001 invalid_page {page}, and as existing_queue().
-- Tables:    topic_definitions (read), and as page_of_key() and lease_holder().
CREATE OR REPLACE FUNCTION pgcursus_internal.show_jobs(
  _group text, _topic text, _state text, _event_type text, _page text, _max_count int, _characters int, _key bytea DEFAULT NULL)
RETURNS TABLE (jobs json, next_page text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _queue  CONSTANT pgcursus_internal.group_definitions := existing_queue(_group, _topic);
  _log_id CONSTANT bigint := (SELECT t.log_id FROM topic_definitions t WHERE t.name = _topic);
  _found  CONSTANT pg_catalog.record := page_of_key(
    _group => _queue, _log_id => _log_id, _letters => NULL, _state => _state, _event_type => _event_type, _key => _key,
    _max_jobs => _max_count, _page => _page, _max_bytes => 4 * _characters);
BEGIN
  IF _found.jobs IS NULL THEN
    PERFORM raise_error('invalid_page', jsonb_build_object('page', left(_page, 100)));
  END IF;
  RETURN QUERY
  SELECT (SELECT coalesce(json_agg(json_build_object(
                   'id', j.id, 'state', j.state, 'attempts', j.attempts, 'error', left(j.error, 4096), 'until', j.until,
                   'partition', j.partition, 'offset', j."offset", 'member', lease_holder(d), 'is_redriven', was_redriven(d, j."offset"),
                   'timestamp', j."timestamp", 'event_type', left(j.event_type, _characters),
                   'key', bytes_to_json(j.key, _characters), 'payload', bytes_to_json(j.payload, _characters),
                   'payload_bytes', j.payload_bytes) ORDER BY j.ordinality), '[]')
            FROM unnest(_found.jobs) WITH ORDINALITY j
            LEFT JOIN LATERAL delivery_at(_queue.group_id, _log_id, j.partition, j."offset") d ON true),
         _found.next_page;
END
$$;

-- show_job: describes one job of a queue, for the console and the CLI.
--
-- Arguments: _letters  the result of find_dead_letter_topic(); NULL if the client may not read it;
--            _characters  the length to which the key, the payload and the result are truncated.
-- Returns:   no row for an unknown job without an attempt in the history. Otherwise the members of show_jobs(), metadata and
--            headers. If the record is no longer stored, its columns are NULL, timestamp included, but the history supplies key
--            and event_type. failed_at and dead_letter_offset are those of a dead letter in _letters, and is_discarded tells a
--            cancelled job that was dead. history and history_count are as in attempts_of_job(), and result is JSON text.
-- Errors:    as existing_queue().
-- Tables:    topic_definitions, job_outcomes (read), and as find_job_details(), attempts_of_job() and lease_holder().
CREATE OR REPLACE FUNCTION pgcursus_internal.show_job(_group text, _topic text, _id bigint, _letters text, _characters int)
RETURNS TABLE (
  id bigint, state text, attempts int, error text, until timestamptz, partition int, "offset" bigint, member text,
  is_redriven boolean, "timestamp" timestamptz, event_type text, key json, payload json, payload_bytes int, metadata text,
  headers json, failed_at timestamptz, dead_letter_offset bigint, is_discarded boolean, history json, history_count bigint,
  result text, result_bytes int)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _queue  CONSTANT pgcursus_internal.group_definitions := existing_queue(_group, _topic);
  _log_id CONSTANT bigint := (SELECT t.log_id FROM topic_definitions t WHERE t.name = _topic);
  _ended  CONSTANT pg_catalog.record := attempts_of_job(_queue.group_id, _log_id, _id);
  _result CONSTANT pg_catalog.text := CASE WHEN _ended.total > 0 THEN (find_job(_queue.group_id, _log_id, _id)).result::text END;
BEGIN
  RETURN QUERY
  SELECT j.id, j.state, j.attempts, j.error, j.until, j.partition, j."offset", lease_holder(d), was_redriven(d, j."offset"),
         j."timestamp", coalesce(j.event_type, _ended.event_type), bytes_to_json(coalesce(j.key, _ended.key), _characters),
         bytes_to_json(j.payload, _characters), j.payload_bytes, j.metadata, j.headers::json, j.failed_at, j.dead_letter_offset,
         j.state = 'cancelled' AND EXISTS (
           SELECT FROM job_outcomes o
            WHERE o.log_id = _log_id AND o.job_id = _id AND o.group_id = _queue.group_id AND o.outcome = 'discarded'),
         _ended.attempts, _ended.total, left(_result, _characters), octet_length(_result)
    FROM find_job_details(_queue, _log_id, _id, _letters) j
    LEFT JOIN LATERAL delivery_at(_queue.group_id, _log_id, j.partition, j."offset") d ON true
   WHERE j.state <> 'unknown' OR _ended.total > 0;
END
$$;

-- find_dead_letter_topic: returns the name of the dead-letter topic of a queue's topic; NULL if it does not exist.
--
-- Errors:    as existing_queue().
-- Tables:    topic_definitions (read), and as existing_queue().
CREATE OR REPLACE FUNCTION pgcursus_internal.find_dead_letter_topic(_group text, _topic text)
RETURNS text
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM existing_queue(_group, _topic);
  RETURN (SELECT t.name FROM dead_letter_topic_of(_topic) t);
END
$$;

-- show_dead_letters: returns a page of a queue's dead letters, newest first.
--
-- Arguments: _letters  the result of find_dead_letter_topic(); _event_type, _key  NULL: any;
--            _before  older from the previous page, of at most 18 digits, or NULL; see scan_dead_letters();
--            _characters  the length to which keys and payloads are truncated.
-- Returns:   dead_letters  a JSON array with columns of the view dead_letters; older  NULL on the last page. A page can
--            be empty without being the last.
-- Errors:    as existing_queue().
-- Tables:    as page_of_key().
CREATE OR REPLACE FUNCTION pgcursus_internal.show_dead_letters(
  _group text, _letters text, _event_type text, _before bigint, _max_count int, _characters int, _key bytea DEFAULT NULL)
RETURNS TABLE (dead_letter_topic text, dead_letters json, older bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT _letters,
         (SELECT coalesce(json_agg(json_build_object(
                   'id', j.id, 'state', j.state, 'dead_letter_offset', j.dead_letter_offset, 'failed_at', j.failed_at,
                   'partition', j.partition, 'offset', j."offset", 'attempts', j.attempts, 'error', left(j.error, 4096),
                   'event_type', left(j.event_type, _characters), 'key', bytes_to_json(j.key, _characters),
                   'payload', bytes_to_json(j.payload, _characters), 'payload_bytes', j.payload_bytes) ORDER BY j.ordinality), '[]')
            FROM unnest(p.jobs) WITH ORDINALITY j),
         split_part(p.next_page, ':', 3)::bigint
    FROM page_of_key(_group => existing_queue(_group, NULL), _log_id => NULL, _letters => _letters, _state => 'dead',
                     _event_type => _event_type, _key => _key, _max_jobs => _max_count, _page => 'dead:0:' || _before,
                     _max_bytes => 4 * _characters) p
$$;

-- pause_queue: pauses or resumes an existing queue for a broker's client.
--
-- Errors:    as existing_queue().
-- Tables:    as existing_queue() and set_group_configs().
CREATE OR REPLACE FUNCTION pgcursus_internal.pause_queue(_group text, _is_paused boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _reason pg_catalog.text;
BEGIN
  PERFORM existing_queue(_group, NULL);
  _reason := set_group_configs(_group, jsonb_build_object('share.paused', _is_paused), false, false);
  IF _reason IS NOT NULL THEN
    PERFORM raise_error('limit_exceeded', jsonb_build_object('reason', _reason));
  END IF;
END
$$;

-- limit_queue: sets max_running or max_running_per_key of an existing queue for a broker's client.
--
-- Arguments: _max_running  NULL removes the limit; _per_key  it is that of each key.
-- Errors:    as existing_queue().
-- Tables:    as existing_queue() and set_group_configs().
CREATE OR REPLACE FUNCTION pgcursus_internal.limit_queue(_group text, _max_running int, _per_key boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _config CONSTANT pg_catalog.text := CASE WHEN _per_key THEN 'share.max.running.jobs.per.key' ELSE 'share.max.running.jobs' END;
  _reason pg_catalog.text;
BEGIN
  PERFORM existing_queue(_group, NULL);
  _reason := set_group_configs(_group, jsonb_build_object(_config, _max_running), false, false);
  IF _reason IS NOT NULL THEN
    PERFORM raise_error('limit_exceeded', jsonb_build_object('reason', _reason));
  END IF;
END
$$;

-- change_client_jobs: does the work of change_jobs() for a broker's client, and audits it.
--
-- Arguments: _letters  the result of find_dead_letter_topic(); the others as in change_selected_jobs().
-- Returns:   as change_jobs(), and jobs  a JSON array that has id, is_done and the new state for each of _ids;
--            problem  as in change_selected_jobs().
-- Errors:    as existing_queue().
-- Tables:    topic_definitions (read), and as change_selected_jobs() and audit().
CREATE OR REPLACE FUNCTION pgcursus_internal.change_client_jobs(
  _group text, _topic text, _letters text, _action text, _ids bigint[], _event_type text, _state text, _page text,
  _may_write boolean, _may_read_letters boolean,
  OUT changed bigint, OUT skipped bigint, OUT next_page text, OUT jobs json, OUT problem text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _page_size CONSTANT int := 100;  -- an audit event has room for as many IDs
  _queue     pgcursus_internal.group_definitions;
  _source    pgcursus_internal.topic_definitions;
  _done      bigint[];
  _unsettled bigint[];
BEGIN
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));
  _queue := existing_queue(_group, _topic);
  SELECT t.* INTO _source FROM topic_definitions t WHERE t.name = _topic;
  SELECT r.changed, r.skipped, r.next_page, r.dead_ids || r.unsettled_ids, r.unsettled_ids, r.problem
    INTO changed, skipped, next_page, _done, _unsettled, problem
    FROM change_selected_jobs(
      _queue, _source, (SELECT t FROM topic_definitions t WHERE t.name = _letters), _action => _action, _ids => _ids,
      _event_type => _event_type, _state => _state, _page => _page, _page_size => _page_size, _may_write => _may_write,
      _may_read_letters => _may_read_letters) r;
  SELECT coalesce(json_agg(json_build_object('id', u.id, 'is_done', u.id = ANY (_done) IS TRUE, 'state', j.state) ORDER BY u.id), '[]')
    INTO jobs
    FROM (SELECT DISTINCT unnest(_ids)) AS u (id), find_job(_queue.group_id, _source.log_id, u.id) j;
  IF _unsettled <> '{}' THEN  -- settle_dead_letters() audits the others
    PERFORM audit(CASE _action WHEN 'cancel' THEN 'cancel_job' ELSE 'run_job_now' END, 'group', _group,
                  jsonb_build_object('topic', _topic, 'ids', ARRAY(SELECT unnest(_unsettled) ORDER BY 1)));
  END IF;
END
$$;

-- bytes_to_json: renders a key or payload as JSON for the console, truncated to _max_count characters.
--
-- Returns:   a string if the bytes are text, otherwise {"base64": "..."}.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_to_json(_bytes bytea, _max_count int)
RETURNS json
LANGUAGE sql IMMUTABLE STRICT
AS $$
  SELECT CASE WHEN t.text IS NOT NULL THEN to_json(left(t.text, _max_count))
              ELSE json_build_object('base64', translate(encode(substr(_bytes, 1, _max_count), 'base64'), E'\n', ''))
         END
    FROM pgcursus.text_of(_bytes) AS t (text)
$$;

-- job_counts: converts the counts of queue_backlog() to a JSON object with a member for each state of the view jobs.
CREATE OR REPLACE FUNCTION pgcursus_internal.job_counts(_scheduled bigint, _waiting bigint, _running bigint, _retrying bigint)
RETURNS json
LANGUAGE sql STABLE
AS $$
  SELECT json_build_object('scheduled', _scheduled, 'waiting', _waiting, 'running', _running, 'retrying', _retrying)
$$;

-- page_of_key (private): returns a page like page_of_jobs(), with only the jobs of a key.
--
-- Arguments: _key  NULL: any; the others as in page_of_jobs().
-- Tables:    as page_of_jobs().
--
-- It filters a long page. If too many jobs match, it reads a shorter one, whose next_page follows the last job that is returned.
CREATE OR REPLACE FUNCTION pgcursus_internal.page_of_key(
  _group pgcursus_internal.group_definitions, _log_id bigint, _letters text, _state text, _event_type text, _key bytea, _max_jobs int,
  _page text, _max_bytes int, OUT jobs pgcursus.job_details[], OUT next_page text)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _length int := CASE WHEN _key IS NULL THEN _max_jobs ELSE 2000 END;  -- the largest step of page_of_jobs()
BEGIN
  WHILE _length IS NOT NULL LOOP
    SELECT p.* INTO jobs, next_page
      FROM page_of_jobs(_group => _group, _log_id => _log_id, _letters => _letters, _state => _state, _event_type => _event_type,
                        _max_jobs => _length, _page => _page,
                        _max_bytes => greatest(_max_bytes, octet_length(_key) + 4)) p;  -- a key that is cut stays longer than _key
    IF _key IS NULL OR jobs IS NULL THEN
      RETURN;
    END IF;
    _length := (SELECT j.ordinality::int - 1 FROM unnest(jobs) WITH ORDINALITY j WHERE j.key = _key ORDER BY 1 OFFSET _max_jobs LIMIT 1);
  END LOOP;
  jobs := ARRAY(SELECT j FROM unnest(jobs) j WHERE j.key = _key);
END
$$;

-- lease_holder (private): returns the member that holds the lease on a row of queue_deliveries.
--
-- Returns:   NULL if the lease has ended, or if its holder is not a member. Such a holder is part of a receipt, and stays
--            secret.
-- Tables:    group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.lease_holder(_row pgcursus_internal.queue_deliveries)
RETURNS text
LANGUAGE sql STABLE STRICT
AS $$
  SELECT m.member_id
    FROM pgcursus_internal.group_members m
   WHERE m.group_id = _row.group_id AND m.member_id = _row.holder AND _row.leased_until > statement_timestamp()
$$;

-- was_redriven (private): tests whether the job at an offset of a row of queue_deliveries has been a dead letter.
--
-- Tables:    job_copies (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.was_redriven(_row pgcursus_internal.queue_deliveries, _offset bigint)
RETURNS boolean
LANGUAGE sql STABLE
AS $$
  SELECT _row.has_copy IS TRUE
     AND EXISTS (SELECT FROM pgcursus_internal.job_copies r
                  WHERE r.log_id = _row.log_id AND r.partition = _row.partition AND r.group_id = _row.group_id
                    AND r.record_offset = _offset AND r.letter_offset IS NOT NULL)
$$;
