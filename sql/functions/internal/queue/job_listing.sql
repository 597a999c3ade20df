-- Listing a queue's jobs page by page.
--
-- Problem
--   A queue can have millions of jobs, in five places with different keys. Paging with OFFSET would reread all earlier
--   pages, and a filter that few jobs match could make one call read the whole backlog.
--
-- Design
--   page_of_jobs() visits the places that can have the requested state, in a fixed order. Each place has a function
--   that examines a limited number of records from a position: scan_deliveries(), scan_log(), scan_outbox(),
--   scan_delayed() and scan_dead_letters(). The token for the next page has the name of a place and a position in it.
--
-- Invariants
--   * page_of_jobs() stops after about 10,000 examined records or 16 MiB of results. A short or empty page is therefore
--     not the end; only a NULL next_page is.
--   * A scan_ function returns no row only if its place is finished. If it has examined records without finding a job,
--     it returns a row with only the new position.
--   * The token comes from the client and is not trusted. It only bounds searches within the topics that the caller has
--     been authorized for.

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
  PERFORM check_job_state(_state);
  IF _max_jobs IS NULL OR _max_jobs NOT BETWEEN 1 AND 1000 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid max_jobs %s: expected 1 to 1000', coalesce(_max_jobs::text, 'NULL'));
  END IF;
  SELECT t.name INTO _letters FROM dead_letter_topic_of(_found.name) t WHERE _state = 'dead';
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

-- check_job_state: raises invalid_parameter_value unless a state is NULL, or one in which jobs can be listed.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_job_state(_state text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF _state NOT IN ('scheduled', 'waiting', 'running', 'retrying', 'dead') THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid state "%s": expected scheduled, waiting, running, retrying or dead', _state);
  END IF;
END
$$;

-- page_of_jobs: returns a page of a queue's jobs; see list_jobs().
--
-- Arguments: _group, _log_id  the queue and its topic;
--            _letters  the dead-letter topic; NULL if it does not exist;
--            _max_bytes  the length to which keys and payloads are cut; the others as in list_jobs().
-- Returns:   as list_jobs(); jobs is NULL if _page is malformed, or belongs to another state.
-- Tables:    topic_definitions (read), and as the functions scan_*().
--
-- The places that store jobs are read one after another, in steps. A step returns rows with a job and the position after
-- it, which is two numbers. A row without a job only advances the position, and no row means that the place is finished. A
-- page is the name of a place and a position. It comes from the client, and only bounds searches within the topic.
CREATE OR REPLACE FUNCTION pgcursus_internal.page_of_jobs(
  _group pgcursus_internal.group_definitions, _log_id bigint, _letters text, _state text, _event_type text, _max_jobs int,
  _page text, _max_bytes int, OUT jobs pgcursus.job_details[], OUT next_page text)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _budget int := 10000;     -- records to examine
  _room   int := 16777216;  -- bytes to return
  _count  int := _max_jobs + 1;
  _places text[] := CASE _state WHEN 'dead' THEN '{dead}'
                                WHEN 'running' THEN '{deliveries}'
                                WHEN 'retrying' THEN '{deliveries}'
                                WHEN 'scheduled' THEN '{deliveries,delayed}'
                                ELSE '{deliveries,log,outbox,delayed}' END::text[];
  _parts  CONSTANT text[] := regexp_match(_page COLLATE "C", '^([a-z]{1,10}):([0-9]{1,18}):(-?[0-9]{1,18})$');
  _major  bigint := coalesce(_parts[2]::bigint, 0);
  _minor  bigint := _parts[3]::bigint;
  _topic  topic_definitions;
  _row    record;
  _job    job_details;
BEGIN
  IF _page IS NOT NULL THEN
    _places := _places[array_position(_places, _parts[1] COLLATE "default"):];
    IF _places IS NULL THEN
      RETURN;
    END IF;
  END IF;
  SELECT t.* INTO _topic FROM topic_definitions t WHERE t.name = _letters;
  jobs := '{}';

  <<steps>>
  WHILE _places <> '{}' AND _budget > 0 LOOP
    FOR _row IN
      SELECT s.* FROM scan_deliveries(_group.group_id, _log_id, _state, _major, _minor, _count) s WHERE _places[1] = 'deliveries'
       UNION ALL
      SELECT s.* FROM scan_log(_group.group_id, _log_id, _major, _minor, _count) s WHERE _places[1] = 'log'
       UNION ALL
      SELECT s.* FROM scan_outbox(_group.group_id, _log_id, coalesce(_minor, 0), _count, _max_bytes) s WHERE _places[1] = 'outbox'
       UNION ALL
      SELECT s.* FROM scan_delayed(_group.group_id, _log_id, _state, _major, coalesce(_minor, 0), _count, _max_bytes) s
       WHERE _places[1] = 'delayed'
       UNION ALL
      SELECT s.* FROM scan_dead_letters(_group.name, _topic, _event_type, _minor, _count) s
       WHERE _places[1] = 'dead' AND _topic.name IS NOT NULL
    LOOP
      _job := _row.job;
      IF _job.state IS NOT NULL AND (_event_type IS NULL OR _job.event_type = _event_type) THEN
        EXIT steps WHEN cardinality(jobs) = _max_jobs OR _room <= 0;
        _job.key := utf8_prefix(_job.key, _max_bytes);
        _job.payload := utf8_prefix(_job.payload, _max_bytes);
        _room := _room - pg_column_size(_job);
        jobs := jobs || _job;
      END IF;
      _major := _row.major;
      _minor := _row.minor;
    END LOOP;
    IF FOUND THEN
      _budget := _budget - _count;
      _count := least(2 * _count, 2000, _budget);
    ELSE
      _places := _places[2:];
      _major := 0::bigint;
      _minor := NULL;
    END IF;
  END LOOP;
  IF _places <> '{}' THEN
    next_page := format('%s:%s:%s', _places[1], _major, coalesce(_minor, 0));
  END IF;
END
$$;

-- job_details_of: builds a job_details from named fields.
CREATE OR REPLACE FUNCTION pgcursus_internal.job_details_of(
  _id bigint DEFAULT NULL, _state text DEFAULT NULL, _event_type text DEFAULT NULL, _attempts int DEFAULT NULL,
  _error text DEFAULT NULL, _until timestamptz DEFAULT NULL, _timestamp timestamptz DEFAULT NULL,
  _failed_at timestamptz DEFAULT NULL, _key bytea DEFAULT NULL, _payload bytea DEFAULT NULL, _payload_bytes int DEFAULT NULL,
  _headers jsonb DEFAULT NULL, _metadata text DEFAULT NULL, _partition int DEFAULT NULL, _offset bigint DEFAULT NULL,
  _dead_letter_offset bigint DEFAULT NULL)
RETURNS pgcursus.job_details
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ROW(_id, _state, _event_type, _attempts, _error, _until, _timestamp, _failed_at, _key,
             _payload, _payload_bytes, _headers, _metadata, _partition, _offset, _dead_letter_offset, NULL)::pgcursus.job_details
$$;

-- scan_deliveries (private): a step of page_of_jobs() through the jobs that have a row in queue_deliveries.
--
-- Arguments: _state  as in the view jobs; NULL: any; _partition, _offset  where to start; _count  how many to examine.
-- Returns:   as page_of_jobs() describes. The position is a partition and an offset.
-- Tables:    partition_states (read), and as deliveries_from() and queued_jobs().
--
-- It reads only the records of the examined jobs.
CREATE OR REPLACE FUNCTION pgcursus_internal.scan_deliveries(
  _group_id bigint, _log_id bigint, _state text, _partition bigint, _offset bigint, _count int)
RETURNS TABLE (job pgcursus.job_details, major bigint, minor bigint)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _part    record;
  _offsets int8multirange;  -- from the position on
  _found   int;
BEGIN
  FOR _part IN
    SELECT p.partition, p.earliest_offset FROM partition_states p WHERE p.log_id = _log_id AND p.partition >= _partition ORDER BY 1
  LOOP
    _offsets := int8multirange(int8range(CASE WHEN _part.partition = _partition THEN _offset END, NULL));
    RETURN QUERY
    WITH examined AS MATERIALIZED (  -- the rows do not overlap, so their offsets follow in order
      SELECT r.state, r.attempts, r.error, r.until, r.has_copy, generate_series(lower(u.r), upper(u.r) - 1) AS record_offset
        FROM (SELECT s.*, d.has_copy, d.offsets
                FROM deliveries_from(_group_id, _log_id, _part.partition, coalesce(lower(_offsets), 0), _state, _count) d,
                     delivery_state(d, statement_timestamp()) s) r
       CROSS JOIN LATERAL unnest(r.offsets * _offsets) AS u (r)
       LIMIT _count
    ), stored AS (
      SELECT j.*
        FROM (SELECT e.has_copy, range_agg(int8range(e.record_offset, e.record_offset + 1)) AS offsets
                FROM examined e
               WHERE e.has_copy OR e.record_offset >= _part.earliest_offset
               GROUP BY e.has_copy) o
       CROSS JOIN LATERAL queued_jobs(_group_id, _log_id, _part.partition, o.offsets, o.has_copy) j
    )
    SELECT CASE WHEN j.record_offset IS NOT NULL
                THEN job_details_of(_id => j.id, _state => e.state, _event_type => j.event_type, _attempts => e.attempts,
                                    _error => e.error, _until => e.until, _timestamp => j.created_at, _key => j.key,
                                    _payload => j.payload, _payload_bytes => octet_length(j.payload), _headers => j.headers,
                                    _metadata => j.metadata, _partition => _part.partition, _offset => j.record_offset) END,
           _part.partition::bigint, e.record_offset + 1
      FROM examined e
      FULL JOIN stored j ON j.record_offset = e.record_offset  -- FULL rules out a nested loop
     ORDER BY e.record_offset;
    GET DIAGNOSTICS _found = ROW_COUNT;
    _count := _count - _found;
    EXIT WHEN _count <= 0;
  END LOOP;
END
$$;

-- deliveries_from (private): returns the first _count rows of a queue's partition that end after _offset, in order.
--
-- Arguments: _state  as in scan_deliveries().
-- Tables:    queue_deliveries, job_copies (read), and as deliveries_within().
--
-- The bounds have no common order, so a page from them reads and sorts all rows. With a million jobs in a backoff, that took
-- 1.6 s for each page. The primary key has the order, but under an old snapshot it also has every settled job. It is therefore used
-- only if many rows have the state. Postponed jobs, whose bounds are those of the retries, have an index of their own.
CREATE OR REPLACE FUNCTION pgcursus_internal.deliveries_from(
  _group_id bigint, _log_id bigint, _partition int, _offset bigint, _state text, _count int)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _many     CONSTANT int := 500;  -- reading and sorting fewer takes under a millisecond
  _now      CONSTANT timestamptz := statement_timestamp();
  _position queue_positions := coalesce((SELECT q FROM queue_position(_group_id, _log_id, _partition) q),
                                        first_queue_position(_group_id, _log_id, _partition, 0));
  _rows     queue_deliveries[];
  _first    bigint;
BEGIN
  IF _state IS DISTINCT FROM 'scheduled' THEN
    -- These states have no backoff ahead. In a keyed queue, however, a waiting job is found through the job that blocks it.
    IF _state = 'running' OR _state = 'waiting' AND _position.keyed_from IS NULL THEN
      _position.backoff_ends := _position.backoff_ends * tstzmultirange(tstzrange(NULL, _now, '(]'));
    END IF;
    _rows := ARRAY(SELECT d
                     FROM deliveries_within(_position, _backlog_rows => CASE WHEN _state IN ('running', 'retrying') THEN 0 END) d, delivery_state(d, _now) s
                    WHERE _state IS NULL OR s.state = _state
                    LIMIT CASE WHEN _state IS DISTINCT FROM 'running' THEN _many END);  -- the workers limit the running jobs
    IF cardinality(_rows) < _many OR _state = 'running' THEN
      RETURN QUERY SELECT d.* FROM unnest(_rows) d WHERE upper(d.offsets) > _offset ORDER BY d.first_offset LIMIT _count;
      RETURN;
    END IF;
  END IF;

  _first := greatest(
    coalesce((SELECT d.first_offset FROM delivery_before(_group_id, _log_id, _partition, _offset) d), _offset),
    CASE WHEN NOT EXISTS (SELECT FROM job_copies r WHERE r.log_id = _log_id AND r.partition = _partition AND r.group_id = _group_id)
         THEN _position.rows_from END);
  IF _state = 'scheduled' THEN
    RETURN QUERY
    SELECT d.*
      FROM queue_deliveries d, delivery_state(d, _now) s
     WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
       AND d.is_postponed AND d.first_offset + 0 >= _first  -- selects the index
       AND upper(d.offsets) > _offset AND s.state = _state
     ORDER BY d.first_offset + 0
     LIMIT _count;
  ELSE
    RETURN QUERY
    SELECT d.*
      FROM queue_deliveries d, delivery_state(d, _now) s
     WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id AND d.first_offset >= _first
       AND upper(d.offsets) > _offset AND (_state IS NULL OR s.state = _state)
     ORDER BY d.first_offset
     LIMIT _count;
  END IF;
END
$$;

-- scan_log (private): a step of page_of_jobs() through the jobs that wait in the log.
--
-- Arguments: _partition, _offset  where to start; _count  how many offsets to examine.
-- Returns:   as page_of_jobs() describes. The position is a partition and an offset.
-- Tables:    partition_states, queue_positions (read), and as next_jobs() and queued_jobs().
CREATE OR REPLACE FUNCTION pgcursus_internal.scan_log(_group_id bigint, _log_id bigint, _partition bigint, _offset bigint, _count int)
RETURNS TABLE (job pgcursus.job_details, major bigint, minor bigint)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _bytes bigint := 16777216::bigint;
  _part  record;
  _next  record;
BEGIN
  FOR _part IN
    SELECT p.partition, t.committed_limit,
           greatest(q.next_offset, t.earliest_offset, CASE WHEN p.partition = _partition THEN _offset END) AS from_offset
      FROM partition_states p
     CROSS JOIN LATERAL partition_tail(_log_id, p.partition) t
      LEFT JOIN LATERAL queue_position(_group_id, _log_id, p.partition) q ON true
     WHERE p.log_id = _log_id AND p.partition >= _partition
     ORDER BY p.partition
  LOOP
    _next := next_jobs(_group_id, _log_id, _part.partition, _part.from_offset, least(_part.committed_limit, _part.from_offset + _count),
                       _count, _bytes);
    CONTINUE WHEN _next.next_offset <= _part.from_offset;  -- the end, or an open transaction
    RETURN QUERY
    SELECT job_details_of(_id => j.id, _state => 'waiting', _event_type => j.event_type, _attempts => 0,
                          _timestamp => j.created_at, _key => j.key, _payload => j.payload,
                          _payload_bytes => octet_length(j.payload), _headers => j.headers, _metadata => j.metadata,
                          _partition => _part.partition, _offset => j.record_offset),
           _part.partition::bigint, j.record_offset + 1
      FROM queued_jobs(_group_id, _log_id, _part.partition, _next.offsets, false) j
     WHERE NOT isempty(_next.offsets);
    RETURN QUERY SELECT NULL::job_details, _part.partition::bigint, _next.next_offset;
    _count := _count - (_next.next_offset - _part.from_offset)::int;
    _bytes := _bytes - _next.byte_count;
    EXIT WHEN _next.next_offset < _part.committed_limit OR _count <= 0 OR _bytes <= 0;
  END LOOP;
END
$$;

-- scan_outbox (private): a step of page_of_jobs() through the jobs that wait in the outbox.
--
-- Arguments: _after  the last ID that was examined; _count  how many to examine; _max_bytes  as in unappended_jobs().
-- Returns:   as page_of_jobs() describes. The position is 0 and an ID of the outbox.
-- Tables:    job_outcomes (read), and as next_outbox_ids() and unappended_jobs().
--
-- cancel_queue_job() appends the records up to its job. In the order of the IDs, all of those have been examined.
CREATE OR REPLACE FUNCTION pgcursus_internal.scan_outbox(_group_id bigint, _log_id bigint, _after bigint, _count int, _max_bytes int)
RETURNS TABLE (job pgcursus.job_details, major bigint, minor bigint)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _next CONSTANT record := next_outbox_ids(_log_id, _after, false, _count);
BEGIN
  IF _next.examined_to IS NULL THEN
    RETURN;
  END IF;
  RETURN QUERY
  SELECT u.job, 0::bigint, u.row_id
    FROM unappended_jobs(_log_id, _next.ids, _max_bytes) u
   WHERE NOT EXISTS (SELECT FROM job_outcomes o
                      WHERE o.log_id = _log_id AND o.job_id = (u.job).id AND o.group_id = _group_id
                     OFFSET 0)  -- one lookup for each job
   ORDER BY u.row_id;
  RETURN QUERY SELECT NULL::job_details, 0::bigint, _next.examined_to;
END
$$;

-- next_outbox_ids (private): returns the IDs of a topic's next records in the outbox, in ascending or descending order.
--
-- Arguments: _after  the ID that precedes them in that order; _count  the maximum number.
-- Returns:   ids; examined_to  the _after with which to continue; NULL if nothing is left.
-- Tables:    partition_states, outbox_records (read), and as unrelayed_records().
--
-- If they are few, they are sorted. Otherwise the primary key is read, which beside an old snapshot also has relayed records.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_outbox_ids(
  _log_id bigint, _after bigint, _is_descending boolean, _count int, OUT ids bigint[], OUT examined_to bigint)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _few CONSTANT int := 2000;
BEGIN
  ids := ARRAY(SELECT o.id FROM partition_states p, unrelayed_records(_log_id, p.partition) o WHERE p.log_id = _log_id LIMIT _few);
  IF cardinality(ids) < _few THEN
    ids := ARRAY(SELECT u.id
                   FROM unnest(ids) AS u (id)
                  WHERE CASE WHEN _is_descending THEN u.id < _after ELSE u.id > _after END
                  ORDER BY CASE WHEN _is_descending THEN -u.id ELSE u.id END
                  LIMIT _count);
  ELSIF _is_descending THEN
    ids := ARRAY(SELECT o.id FROM outbox_records o WHERE o.log_id = _log_id AND o.id < _after ORDER BY o.id DESC LIMIT _count);
  ELSE
    ids := ARRAY(SELECT o.id FROM outbox_records o WHERE o.log_id = _log_id AND o.id > _after ORDER BY o.id LIMIT _count);
  END IF;
  examined_to := ids[cardinality(ids)];
END
$$;

-- scan_delayed (private): a step of page_of_jobs() through the delayed jobs, in the order in which they are due.
--
-- Arguments: _state  waiting: those that are due; scheduled: the others; NULL: all;
--            _due_us, _after  the due time in Unix microseconds and the ID of the last one that was examined;
--            _count, _max_bytes  as in scan_outbox().
-- Returns:   as page_of_jobs() describes. The position is such a time and ID.
-- Tables:    delayed_records, job_outcomes (read), and as unappended_jobs().
CREATE OR REPLACE FUNCTION pgcursus_internal.scan_delayed(
  _group_id bigint, _log_id bigint, _state text, _due_us bigint, _after bigint, _count int, _max_bytes int)
RETURNS TABLE (job pgcursus.job_details, major bigint, minor bigint)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _floor  CONSTANT timestamptz := CASE _state WHEN 'scheduled' THEN statement_timestamp() + interval '1 microsecond'
                                              ELSE earliest_due_time() END;
  _until  CONSTANT timestamptz := CASE _state WHEN 'waiting' THEN statement_timestamp() ELSE 'infinity' END;
  _due_at timestamptz := timestamptz 'epoch' + _due_us / 1000000 * interval '1 second' + _due_us % 1000000 * interval '1 microsecond';
  _ids    bigint[];
BEGIN
  IF (_due_at >= _floor) IS NOT TRUE THEN
    _due_at := _floor;
    _after := 0::bigint;
  END IF;
  SELECT array_agg(r.id), max(r.deliver_at) INTO _ids, _due_at
    FROM (SELECT d.id, d.deliver_at
            FROM delayed_records d
           WHERE d.log_id = _log_id AND d.partition >= 0  -- selects the index
             AND (d.deliver_at, d.id) > (_due_at, _after) AND d.deliver_at <= _until
           ORDER BY d.deliver_at, d.id
           LIMIT _count) r;
  IF _ids IS NULL THEN
    RETURN;
  END IF;
  RETURN QUERY
  SELECT u.job, (extract(epoch FROM u.deliver_at) * 1000000)::bigint, u.row_id
    FROM unappended_jobs(_log_id, _ids, _max_bytes) u
   WHERE NOT EXISTS (SELECT FROM job_outcomes o
                      WHERE o.log_id = _log_id AND o.job_id = (u.job).id AND o.group_id = _group_id
                     OFFSET 0)  -- one lookup for each job
   ORDER BY u.deliver_at, u.row_id;
  RETURN QUERY SELECT NULL::job_details, (extract(epoch FROM _due_at) * 1000000)::bigint, _ids[cardinality(_ids)];
END
$$;

-- scan_dead_letters (private): a step of page_of_jobs() through a queue's dead letters, newest first.
--
-- Arguments: _letters  the dead-letter topic; _event_type  NULL: any; _count  how many records to examine;
--            _before  the last record that was examined: its offset, or its negated ID in the outbox. NULL: none.
-- Returns:   as page_of_jobs() describes. The position is 0 and such a _before.
-- Tables:    as next_outbox_ids(), locate_record(), dead_letter_offsets() and dead_jobs().
--
-- settle_dead_letters() appends all dead letters in the outbox, so a position there may have to be followed into the log.
CREATE OR REPLACE FUNCTION pgcursus_internal.scan_dead_letters(
  _group text, _letters pgcursus_internal.topic_definitions, _event_type text, _before bigint, _count int)
RETURNS TABLE (job pgcursus.job_details, major bigint, minor bigint)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _outbox record;
  _logged record;
  _last   bigint;
BEGIN
  IF _before IS NULL OR _before < 0 THEN
    _outbox := next_outbox_ids(_letters.log_id, coalesce(-_before, 9223372036854775807), true, _count);
    IF _outbox.examined_to IS NOT NULL THEN
      RETURN QUERY SELECT d.job, 0::bigint, -d.outbox_id FROM dead_jobs(_group, _letters, _outbox.ids, '{}', _event_type) d ORDER BY 3;
      RETURN QUERY SELECT NULL::job_details, 0::bigint, -_outbox.examined_to;
      RETURN;
    END IF;
    _before := (locate_record(_letters.log_id, -_before))."offset";
  END IF;
  _logged := dead_letter_offsets(_group, _letters.log_id, _before, _count);
  _last := coalesce(_logged.stopped_at, CASE WHEN NOT isempty(_logged.offsets) THEN 0 END);
  IF _last IS NOT NULL THEN
    RETURN QUERY
    SELECT d.job, 0::bigint, d.record_offset
      FROM dead_jobs(_group, _letters, '{}', _logged.offsets, _event_type) d
     ORDER BY 3 DESC;
    RETURN QUERY SELECT NULL::job_details, 0::bigint, _last;
  END IF;
END
$$;
