-- Finding the state and the record of one job by its ID.
--
-- Problem
--   An application asks for the state of a job that it has published. A status row for every job would add a write to
--   each acknowledgement, so a completed job leaves no row unless its queue has a history. The state must be derived from the
--   place where the job is, and the job may move during the lookup.
--
-- Design
--   find_job() locates the record, and then consults the job's row of queue_deliveries (delivery_at()), job_outcomes
--   and the queue's position. delivery_state() names the state of a job that has a row. find_job_details() adds the
--   record, from the outbox, the delayed records, the log, a redriven copy or the dead letter. See "State" and "Job
--   IDs" in docs/internals/queues.md.
--
-- Invariants
--   * find_job() and find_job_details() are STABLE, so all their lookups share a snapshot and cannot miss a moving job.
--   * find_job() reports a job as completed only if the position has passed it and nothing else explains that. Any new
--     way to pass a job must leave a trace in job_outcomes or in the position's skipped.
--   * delivery_before() examines only one row. That requires that no row starts within the span of another, and that no
--     span exceeds the position's widest_row.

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

-- find_job: returns the state of a job in a queue; see job_status().
--
-- Tables:    job_outcomes, queue_positions, queue_deliveries, job_copies (read), and as locate_record(),
--            visible_offsets() and last_attempt().
--
-- Without a history, an acknowledgement leaves no row, so a job is completed only if every other way past the position is ruled
-- out. It is STABLE, so its statements share a snapshot.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_job(_group_id bigint, _log_id bigint, _id bigint)
RETURNS pgcursus.job_state
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _record   CONSTANT publish_state := locate_record(_log_id, _id);
  _now      CONSTANT timestamptz := clock_timestamp();  -- as an argument, it would keep delivery_state() from being inlined
  _outcome  job_outcomes;
  _delivery queue_deliveries;
  _position queue_positions;
  _attempt  job_history;
  _job      job_state;
BEGIN
  -- A rewound job is in the log like any other, and can be deleted with it.
  SELECT o.* INTO _outcome
    FROM job_outcomes o
   WHERE o.log_id = _log_id AND o.job_id = _id AND o.group_id = _group_id AND o.outcome <> 'rewound';
  _job.id := _id;
  _job.duplicate_of := _record.duplicate_of;
  _job.partition := coalesce(_record.partition, _outcome.partition);
  _job."offset" := coalesce(_record."offset", _outcome.record_offset);
  SELECT q.* INTO _position FROM queue_position(_group_id, _log_id, _job.partition) q;
  -- A job that is redriven after the topic was re-created has the offset of another record.
  SELECT d.* INTO _delivery
    FROM delivery_at(_group_id, _log_id, _job.partition, _job."offset") d
   WHERE CASE WHEN NOT d.has_copy THEN _record.state = 'appended'
              ELSE EXISTS (SELECT
                             FROM job_copies r
                            WHERE r.log_id = _log_id AND r.partition = _job.partition AND r.group_id = _group_id
                              AND r.record_offset = _job."offset" AND r.job_id = _id) END;

  -- A job that was erased while it ran keeps its row until a worker drops it.
  IF FOUND AND (_outcome.outcome IS DISTINCT FROM 'cancelled' OR lease_end(_delivery) > _now) THEN
    SELECT s.* INTO _job.state, _job.attempts, _job.error, _job.until FROM delivery_state(_delivery, _now) s;
  ELSIF _outcome.outcome = 'cancelled' THEN
    SELECT 'cancelled', _outcome.attempts, _outcome.error INTO _job.state, _job.attempts, _job.error;
  ELSIF _record.state IN ('cancelled', 'duplicate') THEN
    SELECT 'cancelled', 0, 'dropped as a duplicate of job ' || _record.duplicate_of INTO _job.state, _job.attempts, _job.error;
  ELSIF _record.state IN ('delayed', 'pending') THEN
    _job.until := CASE WHEN _record.deliver_at > clock_timestamp() THEN _record.deliver_at END;
    SELECT CASE WHEN _job.until IS NULL THEN 'waiting' ELSE 'scheduled' END, 0, 'has the idempotency key of job ' || _record.duplicate_of
      INTO _job.state, _job.attempts, _job.error;
  ELSIF _outcome.outcome IS NULL
        AND (_job."offset" IS NULL OR _position.skipped @> _job."offset"
             OR isempty((visible_offsets(_log_id, _job.partition, _job."offset", _job."offset" + 1, 1, 1)).offsets)) THEN
    _job.state := 'unknown';  -- the last case: a marker, or a record that is aborted, uncommitted or compacted
  ELSIF _record."offset" >= coalesce(_position.next_offset, 0) THEN
    SELECT 'waiting', 0 INTO _job.state, _job.attempts;
  ELSIF _outcome.outcome IN ('dead', 'discarded') THEN
    SELECT CASE _outcome.outcome WHEN 'dead' THEN 'dead' ELSE 'cancelled' END, _outcome.attempts, _outcome.error
      INTO _job.state, _job.attempts, _job.error;
  ELSE
    _job.state := 'completed';
  END IF;

  IF _job.state IN ('completed', 'unknown') THEN  -- the history can outlive the record
    SELECT a.* INTO _attempt FROM last_attempt(_group_id, _log_id, _id) a WHERE a.outcome = 'completed';
    IF FOUND THEN
      SELECT 'completed', _attempt.attempt, _attempt.partition, _attempt.record_offset, _attempt.result
        INTO _job.state, _job.attempts, _job.partition, _job."offset", _job.result;
    END IF;
  END IF;
  RETURN _job;
END
$$;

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
  SELECT t.* INTO _letters FROM dead_letter_topic_of(_found.name) t;
  RETURN find_job_details(
    queue_of_topic(_group, _found), _found.log_id, _id,
    CASE WHEN _letters.name IS NULL THEN NULL
         WHEN find_denial(_caller, 'fetch', 'topic', _letters.name, _letters) IS NULL THEN _letters.name END);
END
$$;

-- find_job_details: returns the state and the record of a job in a queue; see describe_job().
--
-- Arguments: _letters  the dead-letter topic; NULL if it does not exist or the client may not read it.
-- Tables:    topic_definitions, partition_states, outbox_records, job_outcomes (read), and as find_job(), unappended_jobs(),
--            queued_jobs() and find_dead_job().
CREATE OR REPLACE FUNCTION pgcursus_internal.find_job_details(
  _group pgcursus_internal.group_definitions, _log_id bigint, _id bigint, _letters text)
RETURNS pgcursus.job_details
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _state  CONSTANT job_state := find_job(_group.group_id, _log_id, _id);
  _job    job_details;
  _letter job_details;
BEGIN
  IF _state.state = 'unknown' THEN  -- its offset may have an aborted or uncommitted record
    _job.id := _id;
    _job.state := 'unknown';
    RETURN _job;
  ELSIF _state."offset" IS NULL THEN
    _job := (SELECT u.job
               FROM unappended_jobs(_log_id, ARRAY[coalesce((SELECT o.id FROM outbox_records o WHERE o.delayed_id = _id), _id)],
                                    1073741823) u);
  ELSE
    SELECT j.event_type, j.created_at, j.key, j.payload, octet_length(j.payload), j.headers, j.metadata
      INTO _job.event_type, _job."timestamp", _job.key, _job.payload, _job.payload_bytes, _job.headers, _job.metadata
      FROM partition_states p
      LEFT JOIN LATERAL delivery_at(_group.group_id, _log_id, p.partition, _state."offset") d ON true
     CROSS JOIN LATERAL queued_jobs(_group.group_id, _log_id, p.partition,
                                    int8multirange(int8range(_state."offset", _state."offset" + 1)), d.has_copy IS TRUE) j
     WHERE p.log_id = _log_id AND p.partition = _state.partition AND j.id = _id
       AND (d.has_copy OR _state."offset" >= p.earliest_offset);
  END IF;

  IF _state.state = 'running' THEN
    _job.started_at := (SELECT d.leased_at FROM delivery_at(_group.group_id, _log_id, _state.partition, _state."offset") d);
  ELSIF _state.state = 'dead' THEN  -- the dead letter can outlive the record
    _letter := (SELECT find_dead_job(_group.name, t, _id, o.letter_from)
                  FROM job_outcomes o, topic_definitions t
                 WHERE o.log_id = _log_id AND o.job_id = _id AND o.group_id = _group.group_id AND t.name = _letters);
    IF _letter.id IS NOT NULL THEN
      _job := _letter;
    END IF;
  END IF;
  SELECT _state.id, _state.state, _state.attempts, _state.error, _state.until, _state.partition, _state."offset"
    INTO _job.id, _job.state, _job.attempts, _job.error, _job.until, _job.partition, _job."offset";
  RETURN _job;
END
$$;

-- unappended_jobs: returns some of a topic's records in the outbox and in delayed_records as jobs, even cancelled ones.
--
-- Arguments: _row_ids  keys of either table, which share a sequence; _max_bytes  the length to which payloads are cut.
-- Tables:    outbox_records, delayed_records (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.unappended_jobs(_log_id bigint, _row_ids bigint[], _max_bytes int)
RETURNS TABLE (row_id bigint, deliver_at timestamptz, job pgcursus.job_details)
LANGUAGE sql STABLE
AS $$
  SELECT r.row_id, r.deliver_at,
         pgcursus_internal.job_details_of(_id => r.id,
                                          _state => CASE WHEN r.deliver_at > statement_timestamp() THEN 'scheduled' ELSE 'waiting' END,
                                          _event_type => r.event_type, _attempts => 0,
                                          _until => CASE WHEN r.deliver_at > statement_timestamp() THEN r.deliver_at END,
                                          _timestamp => coalesce(pgcursus_internal.record_timestamp(r.created_at), r.staged_at),
                                          _key => r.key, _payload => pgcursus_internal.utf8_prefix(r.payload, _max_bytes),
                                          _payload_bytes => octet_length(r.payload),
                                          _headers => CASE WHEN r.headers IS NOT NULL THEN pgcursus_internal.other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata) END,
                                          _metadata => r.metadata, _partition => r.partition)
    FROM (SELECT o.id AS row_id, coalesce(o.delayed_id, o.id) AS id, NULL::timestamptz AS deliver_at, o.log_id, o.partition, o.key,
                 o.payload, o.created_at, o.staged_at, o.event_type, o.metadata, o.headers, o.schema_version, o.aggregate_version
            FROM pgcursus_internal.outbox_records o
           WHERE o.ctid = ANY (pgcursus_internal.outbox_rows(_log_id, _row_ids))
           UNION ALL
          SELECT d.id, d.id, d.deliver_at, d.log_id, d.partition, d.key, d.payload, d.created_at, d.staged_at, d.event_type,
                 d.metadata, d.headers, d.schema_version, d.aggregate_version
            FROM pgcursus_internal.delayed_records d
           WHERE d.id = ANY (_row_ids)) r
   WHERE r.log_id + 0 = _log_id  -- "+ 0" avoids the indexes on log_id
$$;

-- delivery_at: returns the row of queue_deliveries that has a queue's job at an offset, if there is one.
--
-- Tables:    as delivery_before().
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.delivery_at(_group_id bigint, _log_id bigint, _partition int, _offset bigint)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT d.* FROM pgcursus_internal.delivery_before(_group_id, _log_id, _partition, _offset) d WHERE d.offsets @> _offset
$$;

-- delivery_before: returns the only row of queue_deliveries whose delivery_span() can have an offset, if there is one.
--
-- Tables:    queue_deliveries, queue_positions (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.delivery_before(_group_id bigint, _log_id bigint, _partition int, _offset bigint)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT d.*
    FROM pgcursus_internal.queue_deliveries d
   WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id AND d.first_offset <= _offset
     AND d.first_offset > coalesce((SELECT CASE WHEN _offset < q.next_offset THEN _offset - q.widest_row ELSE _offset END
                                      FROM pgcursus_internal.queue_position(_group_id, _log_id, _partition) q), -1)
   ORDER BY d.first_offset DESC
   LIMIT 1
$$;

-- delivery_state: returns the state of the jobs in a row of queue_deliveries, with the columns of job_status().
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.delivery_state(_row pgcursus_internal.queue_deliveries, _now timestamptz)
RETURNS TABLE (state text, attempts int, error text, until timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT CASE WHEN l.ends_at > _now THEN 'running'
              WHEN _row.is_postponed AND _row.available_at > _now THEN 'scheduled'
              WHEN _row.delivery_count > 0 THEN 'retrying'
              ELSE 'waiting' END,
         _row.delivery_count,
         coalesce(_row.last_error, CASE WHEN _row.holder IS NOT NULL AND (l.ends_at > _now) IS NOT TRUE THEN 'lease expired' END),
         CASE WHEN l.ends_at > _now THEN l.ends_at WHEN _row.available_at > _now THEN _row.available_at END
    FROM (SELECT CASE WHEN _row.leased_until <= _now THEN pgcursus_internal.lease_end(_row) ELSE _row.leased_until END) AS l (ends_at)
$$;
