-- Management API: the ended attempts of a queue's jobs.
--
-- Problem
--   A history can have millions of rows, and neither of its indexes has both the queue and the topic. A query for the newest
--   attempts of a quiet topic, or of a rare task, could therefore read all attempts of the queue.
--
-- Design
--   show_attempts() reads a limited number of rows in the order of an index, and keeps those that match. The token for the next
--   page has the end time, the job ID and the attempt of the last row that it has passed. attempts_of_job() reads one job's rows from the
--   primary key.
--
-- Invariants
--   * No attempt that ended before history_start() is returned.
--   * A short or empty page is not the end; only a NULL next_page is.
--   * These functions check no ACL for the broker's client, so readers and writers must not be allowed to execute them.

-- show_attempts: returns a page of the history of a queue's topic, newest first, for the console and the CLI.
--
-- Arguments: _key, _event_type  NULL: any; _page  the previous next_page, or NULL;
--            _characters  the length to which keys and event types are truncated.
-- Returns:   attempts  a JSON array with columns of the view job_attempts; NULL if the queue has no history.
-- Errors:    PC001 invalid_page {page}, and as existing_queue().
-- Tables:    topic_definitions, job_history (read), and as history_start().
--
-- enable_sort rules out the primary key, with which every page would read and sort all attempts of the topic.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_attempts(
  _group text, _topic text, _key bytea, _event_type text, _page text, _max_count int, _characters int,
  OUT attempts json, OUT next_page text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off SET enable_sort = off
AS $$
DECLARE
  _max_examined CONSTANT int := 10000;  -- as in page_of_jobs()
  _group_id     CONSTANT bigint := (existing_queue(_group, _topic)).group_id;
  _log_id       CONSTANT bigint := (SELECT t.log_id FROM topic_definitions t WHERE t.name = _topic);
  _start        CONSTANT pg_catalog.timestamptz := history_start(_group_id);
  _parts        CONSTANT pg_catalog.text[] := regexp_match(_page COLLATE "C", '^([0-9]{1,12})[.]([0-9]{6}):(-?[0-9]{1,19}):([0-9]{1,10})$');
  _before_at    CONSTANT pg_catalog.timestamptz :=
    coalesce(to_timestamp(_parts[1]::bigint) + _parts[2]::int * interval '1 microsecond', 'infinity');
  _examined     int := 0;
  _found        pg_catalog.json[] := '{}'::json[];
  _row          pg_catalog.record;
BEGIN
  IF _page IS NOT NULL AND _parts IS NULL THEN
    PERFORM raise_error('invalid_page', jsonb_build_object('page', left(_page, 100)));
  ELSIF _start IS NULL THEN
    RETURN;
  END IF;
  -- Rows of other topics or queues can have the same position. The token passes all of them, so the wanted one is first.
  FOR _row IN
    (SELECT h.log_id = _log_id AS is_wanted, h.job_id, h.attempt, h.outcome, h.error, h.started_at, h.ended_at, h.key, h.event_type
       FROM job_history h
      WHERE _key IS NULL AND h.group_id + 0 = _group_id AND h.ended_at BETWEEN _start AND _before_at
        AND (h.ended_at < _before_at OR (h.job_id, h.attempt) < (_parts[3]::numeric, _parts[4]::bigint))
      ORDER BY h.ended_at DESC, h.job_id DESC, h.attempt DESC, 1 DESC)
    UNION ALL
    (SELECT h.group_id = _group_id AND h.key = _key, h.job_id, h.attempt, h.outcome, h.error, h.started_at, h.ended_at, h.key, h.event_type
       FROM job_history h
      WHERE _key IS NOT NULL AND h.log_id = _log_id AND h.key_label = key_label_of(_key) AND h.ended_at BETWEEN _start AND _before_at
        AND (h.ended_at < _before_at OR (h.job_id, h.attempt) < (_parts[3]::numeric, _parts[4]::bigint))
      ORDER BY h.ended_at DESC, h.job_id DESC, h.attempt DESC, 1 DESC)
  LOOP
    IF _row.is_wanted AND (_event_type IS NULL OR _row.event_type = _event_type) THEN
      IF cardinality(_found) = _max_count THEN
        attempts := to_json(_found);
        RETURN;
      END IF;
      _found := _found || json_build_object(
        'id', _row.job_id, 'attempt', _row.attempt, 'outcome', _row.outcome, 'error', _row.error, 'started_at', _row.started_at,
        'ended_at', _row.ended_at, 'event_type', left(_row.event_type, _characters),
        'key', bytes_to_json(utf8_prefix(_row.key, 4 * _characters), _characters));
    END IF;
    next_page := concat_ws(':', extract(epoch FROM _row.ended_at), _row.job_id, _row.attempt);
    _examined := _examined + 1;
    EXIT WHEN _examined = _max_examined;
  END LOOP;
  attempts := to_json(_found);
  IF _examined < _max_examined THEN
    next_page := NULL;
  END IF;
END
$$;

-- attempts_of_job: returns the latest attempts in the history of a job.
--
-- Returns:   attempts  a JSON array, oldest first; total  the number in the history. Both are NULL if the queue has no history.
--            key, event_type  of the job; NULL without an attempt.
-- Tables:    job_history (read), and as history_start().
CREATE OR REPLACE FUNCTION pgcursus_internal.attempts_of_job(
  _group_id bigint, _log_id bigint, _id bigint, OUT attempts json, OUT total bigint, OUT key bytea, OUT event_type text)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _max_count CONSTANT int := 100;  -- each can have an error of 4,000 characters
  _start     CONSTANT timestamptz := history_start(_group_id);
BEGIN
  IF _start IS NULL THEN
    RETURN;
  END IF;
  SELECT coalesce(json_agg(json_build_object('attempt', a.attempt, 'outcome', a.outcome, 'error', a.error, 'started_at', a.started_at,
                                             'ended_at', a.ended_at) ORDER BY a.n DESC) FILTER (WHERE a.n <= _max_count), '[]'),
         count(*), (array_agg(a.key) FILTER (WHERE a.n = 1))[1], min(a.event_type) FILTER (WHERE a.n = 1)
    INTO attempts, total, key, event_type
    FROM (SELECT h.*, row_number() OVER (ORDER BY h.ended_at DESC, h.attempt DESC) AS n
            FROM job_history h
           WHERE h.log_id = _log_id AND h.job_id = _id AND h.group_id = _group_id AND h.ended_at >= _start) a;
END
$$;
