-- Copies of the unsettled jobs that a cleanup has reached.
--
-- Problem
--   A job that has been delivered can stay unsettled for a year, because it is postponed, retrying or blocked by its key. The
--   jobs after it are settled meanwhile, but retention can only remove the start of a log.
--
-- Design
--   keep_jobs() copies such a job into job_copies, and marks its row of queue_deliveries. From then on it is delivered
--   like a redriven dead letter, and no longer needs its record. It keeps its offset, ID, attempts, backoff and lease. A kept job
--   is told from a redriven one by its copy, which names no dead letter.
--
--   A copy is deleted when its job is settled, by an offset reset, and by these functions:
--
--     drop_kept_jobs()     an administrator trims the partition beyond the job
--     expire_job_copies()  the queue has a limit; the job becomes a dead letter
--
-- Invariants
--   * A job's copy and the mark on its delivery are written in one transaction, under the lock on that delivery.
--   * keep_jobs() and drop_kept_jobs() run under the lock on the row in partition_states, so no copy of a trimmed record appears.
--   * A kept job has a row in job_outcomes, by which find_job() locates it.

-- keep_jobs: copies the next chunk of a queue's delivered jobs below an offset out of the log.
--
-- Arguments: _overdue_since  the jobs have been in the way since then, which is too long. Running ones are copied too.
-- Returns:   the number of deliveries changed; 0 also if a worker has locked them.
-- Tables:    queue_deliveries, queue_positions (written), and as copy_delivery().
--
-- A lease that ends soon is left alone, because a broker may not have read its records yet.
CREATE OR REPLACE FUNCTION pgcursus_internal.keep_jobs(
  _group_id bigint, _log_id bigint, _partition int, _end bigint, _overdue_since timestamptz DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now      CONSTANT timestamptz := clock_timestamp();
  _short    CONSTANT tstzrange := CASE WHEN _overdue_since IS NULL THEN tstzrange(_now, _now + interval '1 hour') ELSE 'empty' END;
  _firsts   bigint[];
  _changed  bigint := 0::bigint;
  _bytes    bigint := 0::bigint;
  _position queue_positions;
  _row      queue_deliveries;
BEGIN
  _firsts := ARRAY(SELECT d.first_offset
                     FROM queue_position(_group_id, _log_id, _partition) q
                    CROSS JOIN LATERAL deliveries_in(q, int8multirange(int8range(least(q.rows_from, _end), _end))) d
                    WHERE NOT d.has_copy AND lower(d.offsets) < _end AND (_short @> d.leased_until) IS NOT TRUE
                    LIMIT job_chunk_count());
  IF _firsts <> '{}' THEN
    _position := try_lock_jobs(_group_id, _log_id, _partition);
  END IF;
  IF _position.version IS NULL THEN
    RETURN _changed;
  END IF;

  FOR _row IN SELECT d.* FROM lock_deliveries(_position, _firsts) d WHERE NOT d.has_copy AND (_short @> d.leased_until) IS NOT TRUE LOOP
    _bytes := _bytes + copy_delivery(_row, _end, coalesce(_overdue_since, _now));
    _changed := _changed + 1;
    EXIT WHEN _bytes >= job_chunk_bytes();
  END LOOP;
  _position := apply_queue_changes(_position);
  _position.prefetched_offsets := trim_available(_position, _position.prefetched_offsets, _is_prefetched => true);
  _position.rows_from := coalesce((SELECT d.first_offset
                                     FROM queue_deliveries d
                                    WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
                                      AND d.first_offset >= _position.rows_from AND NOT d.has_copy
                                    ORDER BY d.first_offset
                                    LIMIT 1), _position.next_offset);
  PERFORM store_queue_position(_position);
  RETURN _changed;
END
$$;

-- drop_kept_jobs: removes the kept jobs below an offset of a partition from all its queues, for a trim.
--
-- Errors:    lock_not_available while a queue is being reset or deleted: try again.
-- Tables:    queue_deliveries, job_copies, job_outcomes (written), group_definitions (read).
--
-- It waits for a transaction that is settling one of them.
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_kept_jobs(_log_id bigint, _partition int, _end bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _queue record;
  _row   queue_deliveries;
BEGIN
  FOR _queue IN
    SELECT g.group_id, g.name, range_agg(int8range(r.record_offset, r.record_offset + 1)) AS offsets, array_agg(r.job_id) AS job_ids
      FROM job_copies r
      JOIN group_definitions g USING (group_id)
     WHERE r.log_id = _log_id AND r.partition = _partition AND r.record_offset < _end AND r.letter_offset IS NULL
     GROUP BY g.group_id, g.name
  LOOP
    IF NOT pg_try_advisory_xact_lock_shared(group_lock_key(_queue.name)) THEN
      RAISE EXCEPTION USING ERRCODE = 'lock_not_available', MESSAGE = format('queue "%s" is being changed', _queue.name);
    END IF;
    -- Repeated, because a concurrent acknowledgement may replace a row by others.
    WHILE EXISTS (SELECT FROM current_deliveries(_queue.group_id, _log_id, _partition) d WHERE d.offsets && _queue.offsets) LOOP
      FOR _row IN
        SELECT d.*
          FROM queue_deliveries d
         WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _queue.group_id
           AND d.first_offset < _end AND d.offsets && _queue.offsets
         ORDER BY d.first_offset
           FOR UPDATE
      LOOP
        PERFORM remove_delivery(_row);
        PERFORM forget_job_copies(_row, _row.offsets * _queue.offsets);
        _row.offsets := _row.offsets - _queue.offsets;
        _row.first_offset := lower(_row.offsets);
        PERFORM insert_delivery(_row) WHERE NOT isempty(_row.offsets);
      END LOOP;
    END LOOP;
    DELETE FROM job_outcomes o
     WHERE o.log_id = _log_id AND o.job_id = ANY (_queue.job_ids) AND o.group_id = _queue.group_id AND o.outcome = 'kept';
  END LOOP;
END
$$;

-- expire_job_copies: dead-letters the next chunk of jobs whose copies have exceeded the limit of their queue.
--
-- Returns:   the number of jobs.
-- Errors:    none.
-- Tables:    group_definitions, topic_definitions, partition_states, job_copies (read), and as expire_copied_deliveries().
--
-- A redriven job has a limit only in the queue of a reader, and only once its record is gone. The partitions are chosen at
-- random, so that locked ones cannot keep it from the others.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_job_copies()
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now   CONSTANT timestamptz := clock_timestamp();
  _done  bigint := 0::bigint;
  _count bigint;
  _due   record;
BEGIN
  FOR _due IN
    SELECT g.group_id, g.name, p.log_id, p.partition, c.offsets
      FROM group_definitions g
      JOIN topic_definitions t ON t.name = ANY (g.topics)
     CROSS JOIN LATERAL (SELECT hold_limit_ms(g, t) AS kept_ms, CASE WHEN is_reader_queue(g, t) THEN reader_hold_ms() END AS redriven_ms
                         OFFSET 0) l
      JOIN partition_states p ON p.log_id = t.log_id AND l.kept_ms IS NOT NULL
     CROSS JOIN LATERAL (
        SELECT ARRAY(SELECT r.record_offset
                       FROM job_copies r
                      WHERE r.log_id = p.log_id AND r.partition = p.partition AND r.group_id = g.group_id
                        AND r.copied_at + interval '1 millisecond' * CASE WHEN r.letter_offset IS NULL THEN l.kept_ms
                                                                          WHEN r.record_offset < p.earliest_offset THEN l.redriven_ms END <= _now
                      LIMIT job_chunk_count()) AS offsets
        OFFSET 0) c
     WHERE g.registered AND g.selector = 'queue' AND c.offsets <> '{}'
     ORDER BY random()
     LIMIT 50
  LOOP
    BEGIN
      _count := expire_copied_deliveries(_due.group_id, _due.log_id, _due.partition, _due.offsets);
      PERFORM report_expired_jobs(_due.name, _due.log_id, _due.partition, _count) WHERE _count > 0;
      _done := _done + _count;
    EXCEPTION WHEN insufficient_resources OR lock_not_available THEN  -- the other partitions must continue
      RAISE WARNING 'could not process the unsettled jobs of queue "%" in topic "%": %', _due.name, topic_of_log(_due.log_id), SQLERRM;
    END;
    EXIT WHEN _done >= job_chunk_count();
  END LOOP;
  RETURN _done;
END
$$;

-- job_chunk_count: the number of jobs or deliveries that one step of housekeeping copies or dead-letters.
CREATE OR REPLACE FUNCTION pgcursus_internal.job_chunk_count()
RETURNS bigint
LANGUAGE sql IMMUTABLE
RETURN 500::bigint;

-- job_chunk_bytes: the size after which such a step ends.
CREATE OR REPLACE FUNCTION pgcursus_internal.job_chunk_bytes()
RETURNS bigint
LANGUAGE sql IMMUTABLE
RETURN 16777216::bigint;

-- copy_delivery (private): replaces a locked row of queue_deliveries by one whose jobs below _end have copies, and one with the rest.
--
-- Returns:   the size of the copies.
-- Tables:    queue_deliveries, job_copies, job_outcomes (written), and as visible_offsets() and stored_records().
--
-- Records that were deleted or aborted are dropped, as a worker would drop them.
CREATE OR REPLACE FUNCTION pgcursus_internal.copy_delivery(_row pgcursus_internal.queue_deliveries, _end bigint, _copied_at timestamptz)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _rest CONSTANT queue_deliveries := _row;
  _seen record;
BEGIN
  _seen := visible_offsets(_row.log_id, _row.partition, lower(_row.offsets), least(upper(_row.offsets), _end), job_chunk_count(),
                           job_chunk_bytes(), _row.is_uncommitted AND (policy_of_queue(_row.group_id)).reads_uncommitted);
  PERFORM remove_delivery(_row);
  _row := without_record_copy(_row);
  _row.offsets := _rest.offsets * _seen.offsets;
  _row.is_prefetched := false;
  _row.has_copy := true;
  IF NOT isempty(_row.offsets) THEN
    PERFORM insert_delivery(_row);
    WITH copies AS (
      INSERT INTO job_copies AS c
      SELECT _row.log_id, _row.partition, _row.group_id, r.record_offset, NULL, NULL, r.unix_ms, r.byte_count, r.key, r.payload,
             r.event_type, r.metadata, r.headers, r.schema_version, r.aggregate_version, r.event_id, r.payload_digest, j.id, _copied_at
        FROM stored_records(_row.log_id, _row.partition, _row.offsets) r, job_id_at(_row.log_id, _row.partition, r.record_offset) j
      RETURNING c.record_offset, c.job_id
    )
    INSERT INTO job_outcomes (log_id, job_id, group_id, partition, record_offset, outcome, attempts)
    SELECT _row.log_id, c.job_id, _row.group_id, _row.partition, c.record_offset, 'kept', 0 FROM copies c WHERE c.job_id IS NOT NULL
        ON CONFLICT (log_id, job_id, group_id) DO UPDATE SET (outcome, letter_from) = ('kept', NULL);
  END IF;
  _row := _rest;
  _row.offsets := _rest.offsets * int8multirange(int8range(_seen.next_offset, NULL));
  _row.first_offset := lower(_row.offsets);
  PERFORM insert_delivery(_row) WHERE NOT isempty(_row.offsets);
  RETURN _seen.byte_count;
END
$$;

-- expire_copied_deliveries (private): dead-letters the deliveries that have some copied jobs of a queue, even if they are leased.
--
-- Returns:   the number of jobs; 0 also if a worker has locked them, or the dead-letter topic cannot be created.
-- Errors:    as dead_letter_records().
-- Tables:    queue_deliveries, queue_positions (written), and as dead_letter_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_copied_deliveries(_group_id bigint, _log_id bigint, _partition int, _offsets bigint[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _count    bigint := 0::bigint;
  _position queue_positions;
  _row      queue_deliveries;
BEGIN
  IF can_dead_letter(_log_id) THEN
    _position := try_lock_jobs(_group_id, _log_id, _partition);
  END IF;
  IF _position.version IS NULL THEN
    RETURN _count;
  END IF;
  FOR _row IN
    SELECT d.*
      FROM lock_deliveries(_position, ARRAY(SELECT DISTINCT a.first_offset
                                              FROM unnest(_offsets) AS u (n), delivery_at(_group_id, _log_id, _partition, u.n) a
                                             ORDER BY 1)) d
     WHERE d.has_copy
  LOOP
    PERFORM remove_delivery(_row);
    PERFORM end_lost_attempts(_row, _row.offsets, 'cancelled', 'not settled before retention');
    PERFORM dead_letter_records(_row, _row.offsets, concat_ws('; last error: ', 'not settled before retention', _row.last_error));
    _count := _count + count_offsets(_row.offsets);
  END LOOP;
  PERFORM store_queue_position(apply_queue_changes(_position));
  RETURN _count;
END
$$;
