-- Protecting unsettled jobs from retention and compaction.
--
-- Problem
--   A cleanup must not remove a job that a queue has not settled. Simply stopping at the first such job fails in two ways. One
--   job that is postponed for a month keeps a month of a busy topic. And any reader could keep a topic's records for ever, by
--   creating a queue.
--
-- Design
--   Before it removes records, a cleanup calls hold_for_queues(), which lowers its end to the first unsettled job that
--   unsettled_queues() finds. What happens next depends on the job:
--
--     the job has been delivered   keep_jobs() copies it out of the log (queue/kept_jobs.sql), and the cleanup continues
--     the job is waiting           all later records are jobs too, so the cleanup waits. A row of queue_holds says since when
--     the job is dead              its dead letter outlives the retention of that topic (retention/dead_letters.sql)
--
--   A queue has a limit only if its max_hold is set, or if it is_reader_queue(). A job that has been in the way for that long is
--   dead-lettered: by expire_waiting_jobs() if it is waiting, and otherwise by expire_job_copies().
--
-- Invariants
--   * hold_for_queues() never returns an end beyond an unsettled job, even if it has just copied or dead-lettered that job. Only
--     a later call passes it.
--   * A queue without a position holds the whole partition, unless it is configured to start at the end. Jobs that have copies
--     hold nothing (unsettled_queues()).
--   * Housekeeping only tries the locks of the group and the partition, and skips locked deliveries, because it must not wait
--     for a worker's transaction.

-- hold_for_queues: limits a partition's cleanup to the records that its queues do not need.
--
-- Arguments: _cleanup  retention or compaction; _end  it is due for the records below this offset;
--            _continues  it may be due for later records too, so a hold does not end here, and covers the whole log.
-- Returns:   settled_end  the cleanup may remove records below this offset, at most _end;
--            more  jobs were copied or dead-lettered, and another call may get further.
-- Errors:    none.
-- Tables:    queue_holds (written), and as unsettled_queues(), note_queue_hold(), keep_jobs() and expire_waiting_jobs().
--
-- The caller holds lock_cleaner_state().
CREATE OR REPLACE FUNCTION pgcursus_internal.hold_for_queues(
  _log_id bigint, _partition int, _cleanup text, _end bigint, _continues boolean, OUT settled_end bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _due     CONSTANT bigint := CASE WHEN _continues THEN partition_end(_log_id, _partition) ELSE _end END;
  _holding bigint[] := ARRAY[]::bigint[];
  _queue   record;
  _overdue record;
  _expired bigint;
BEGIN
  settled_end := _end;
  more := false;
  FOR _queue IN SELECT q.* FROM unsettled_queues(_log_id, _partition, _end) q LOOP
    settled_end := least(settled_end, _queue.first_offset);
    _holding := _holding || _queue.group_id;
    BEGIN
      -- Without waiting jobs, a long hold is that of a job whose lease is extended again and again.
      IF keep_jobs(_queue.group_id, _log_id, _partition, _end, _overdue_since => (
           SELECT min(h.held_since)
             FROM queue_holds h
            WHERE h.log_id = _log_id AND h.partition = _partition AND h.group_id = _queue.group_id AND h.cleanup = _cleanup
              AND _queue.next_offset >= _end AND h.held_since < clock_timestamp() - interval '1 hour')) > 0 THEN
        more := true;
        CONTINUE;
      END IF;
      PERFORM note_queue_hold(_queue.group_id, _log_id, _partition, _cleanup, _queue.first_offset, _due, _queue.max_hold_ms);
      SELECT least(_end, h.end_offset) AS end_offset, h.held_since INTO _overdue
        FROM queue_holds h
       WHERE h.log_id = _log_id AND h.partition = _partition AND h.group_id = _queue.group_id AND h.cleanup = _cleanup
         AND h.held_since + _queue.max_hold_ms * interval '1 millisecond' <= clock_timestamp()
       ORDER BY h.end_offset DESC
       LIMIT 1;
      CONTINUE WHEN NOT FOUND;
      IF keep_jobs(_queue.group_id, _log_id, _partition, _overdue.end_offset, _overdue_since => _overdue.held_since) > 0 THEN
        more := true;
      END IF;
      _expired := expire_waiting_jobs(_queue.group_id, _log_id, _partition, _overdue.end_offset, format('not settled before %s', _cleanup));
      CONTINUE WHEN _expired = 0;
      more := true;
      PERFORM report_expired_jobs(_queue.name, _log_id, _partition, _expired);
    EXCEPTION WHEN insufficient_resources OR lock_not_available THEN  -- the cleanup of other partitions must continue
      RAISE WARNING 'could not process the unsettled jobs of queue "%" in topic "%": %', _queue.name, topic_of_log(_log_id), SQLERRM;
    END;
  END LOOP;
  IF settled_end < _end OR NOT _continues THEN
    PERFORM end_queue_holds(_log_id, _partition, _cleanup, _holding);
  END IF;
END
$$;

-- unsettled_queues: returns the queues that have unsettled jobs below an offset of a partition, in the log.
--
-- Returns:   max_hold_ms  as hold_limit_ms(); first_offset  of the first such job; next_offset  where the queue's undelivered jobs begin.
-- Tables:    group_definitions, group_configs, queue_positions, queue_deliveries, partition_states (read), and as
--            next_jobs().
--
-- A queue that has not polled the partition yet needs all of it, unless it is configured to start at the end. Jobs that
-- have copies do not count.
CREATE OR REPLACE FUNCTION pgcursus_internal.unsettled_queues(_log_id bigint, _partition int, _end bigint)
RETURNS TABLE (group_id bigint, name text, max_hold_ms bigint, first_offset bigint, next_offset bigint)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN QUERY
  SELECT g.group_id, g.name::text, hold_limit_ms(g, t), u.first_offset, n.next_offset
    FROM topic_definitions t
    JOIN partition_states p ON p.log_id = t.log_id AND p.partition = _partition
    JOIN group_definitions g ON g.registered AND g.selector = 'queue' AND t.name = ANY (g.topics)
   CROSS JOIN LATERAL queue_policy(g.name) s
    LEFT JOIN LATERAL queue_position(g.group_id, _log_id, _partition) q ON true
   CROSS JOIN LATERAL (
         SELECT greatest(coalesce(q.next_offset, CASE WHEN s.from_end THEN _end END), p.earliest_offset)) AS n (next_offset)
   CROSS JOIN LATERAL (
         SELECT coalesce((SELECT lower(d.offsets * int8multirange(int8range(p.earliest_offset, NULL)))
                            FROM queue_deliveries d
                           WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = g.group_id
                             AND d.first_offset >= greatest(q.rows_from, p.earliest_offset - q.widest_row)
                             AND d.first_offset < least(q.next_offset, _end)
                             AND NOT d.has_copy AND upper(d.offsets) > p.earliest_offset
                           ORDER BY d.first_offset
                           LIMIT 1),
                         CASE WHEN n.next_offset < _end
                              THEN (SELECT lower(j.offsets)
                                      FROM next_jobs(g.group_id, _log_id, _partition, n.next_offset, _end, 1, 1) j) END)
         OFFSET 0) AS u (first_offset)
   WHERE t.log_id = _log_id AND u.first_offset < _end
   ORDER BY g.group_id;
END
$$;

-- hold_limit_ms: returns how long a queue's jobs may outlive the cleanup of a topic; NULL: without a limit.
--
-- Tables:    as queue_policy().
CREATE OR REPLACE FUNCTION pgcursus_internal.hold_limit_ms(
  _queue pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN coalesce((SELECT p.max_hold_ms FROM queue_policy(_queue.name) p), CASE WHEN is_reader_queue(_queue, _topic) THEN reader_hold_ms() END);
END
$$;

-- queue_held_bytes: returns the space that each queue keeps although retention or compaction is due for it.
--
-- Returns:   a row for each queue that keeps any. A partition that several queues hold counts for each of them, and as a whole.
-- Tables:    queue_holds, cleaner_states, job_copies, group_definitions, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_held_bytes()
RETURNS TABLE (name text, bytes bigint)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY
  SELECT g.name::text, sum(b.bytes)::bigint
    FROM (SELECT h.group_id, h.log_id, u.closed_bytes + u.active_bytes AS bytes
            FROM (SELECT DISTINCT o.group_id, o.log_id, o.partition FROM queue_holds o) h
            JOIN cleaner_states u USING (log_id, partition)
           UNION ALL
          SELECT r.group_id, r.log_id, sum(r.byte_count) FROM job_copies r GROUP BY r.group_id, r.log_id) b
    JOIN group_definitions g ON g.group_id = b.group_id AND g.registered
    JOIN topic_definitions t ON t.log_id = b.log_id
   GROUP BY g.name;
END
$$;

-- end_queue_holds: ends the holds on a partition's retention or compaction, except those of the groups in _except.
--
-- Tables:    queue_holds (written).
--
-- It skips rows that an offset reset is deleting, because housekeeping must not wait.
CREATE OR REPLACE FUNCTION pgcursus_internal.end_queue_holds(
  _log_id bigint, _partition int, _cleanup text, _except bigint[] DEFAULT '{}')
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  DELETE FROM queue_holds h
   WHERE h.ctid = ANY (ARRAY(SELECT o.ctid
                               FROM queue_holds o
                              WHERE o.log_id = _log_id AND o.partition = _partition AND o.cleanup = _cleanup
                                AND o.group_id <> ALL (_except)
                                FOR UPDATE SKIP LOCKED));
END
$$;

-- count_unsettled_jobs: returns an upper bound on the jobs that a trim of a partition would remove, by queue name.
--
-- Arguments: _end  the first offset that the trim keeps.
-- Returns:   a JSON object; NULL if there are none.
-- Tables:    group_definitions, job_copies (read), and as current_deliveries() and unsettled_queues().
CREATE OR REPLACE FUNCTION pgcursus_internal.count_unsettled_jobs(_log_id bigint, _partition int, _end bigint)
RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT jsonb_object_agg(s.name, s.jobs)
    FROM (SELECT j.name, sum(j.jobs) AS jobs
            FROM (SELECT q.name, greatest(_end - q.next_offset, 0) + (
                           SELECT coalesce(sum(count_offsets(d.offsets * int8multirange(int8range(q.first_offset, _end)))), 0)
                             FROM current_deliveries(q.group_id, _log_id, _partition) d
                            WHERE d.first_offset < _end AND NOT d.has_copy) AS jobs
                    FROM unsettled_queues(_log_id, _partition, _end) q
                   UNION ALL
                  SELECT g.name, 1
                    FROM job_copies r
                    JOIN group_definitions g USING (group_id)
                   WHERE r.log_id = _log_id AND r.partition = _partition AND r.record_offset < _end AND r.letter_offset IS NULL) j
           GROUP BY j.name) s
$$;

-- unsettled_offsets: returns the offsets of a partition that a queue has not settled, without an upper bound.
--
-- Tables:    as current_deliveries().
CREATE OR REPLACE FUNCTION pgcursus_internal.unsettled_offsets(_group_id bigint, _log_id bigint, _partition int)
RETURNS int8multirange
LANGUAGE sql STABLE
AS $$
  SELECT coalesce(range_agg(d.offsets), '{}')
         + int8multirange(int8range((SELECT q.next_offset FROM pgcursus_internal.queue_position(_group_id, _log_id, _partition) q), NULL))
    FROM pgcursus_internal.current_deliveries(_group_id, _log_id, _partition) d
$$;

-- try_lock_jobs: takes the locks with which housekeeping may change a queue's jobs in a partition, without waiting.
--
-- Returns:   the queue's position, as of the locks; NULL if one is busy, or the queue no longer has the topic.
-- Tables:    group_definitions, topic_definitions (read), and as lock_queue_partition() and apply_queue_changes().
--
-- A queue that has not polled the partition yet gets a position, which the caller must store.
CREATE OR REPLACE FUNCTION pgcursus_internal.try_lock_jobs(_group_id bigint, _log_id bigint, _partition int)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _position queue_positions;
BEGIN
  IF (SELECT pg_try_advisory_xact_lock_shared(group_lock_key(g.name)) FROM group_definitions g WHERE g.group_id = _group_id) IS NOT TRUE THEN
    RETURN NULL;
  ELSIF NOT lock_queue_partition(_group_id, _log_id, _partition, 0, _may_be_new => true) THEN
    RETURN NULL;
  ELSIF NOT EXISTS (SELECT FROM group_definitions g, topic_definitions t
                     WHERE g.group_id = _group_id AND g.registered AND t.log_id = _log_id AND t.name = ANY (g.topics)) THEN
    RETURN NULL;
  END IF;
  SELECT q.* INTO _position FROM queue_position(_group_id, _log_id, _partition) q;
  IF FOUND THEN
    RETURN _position;
  END IF;
  RETURN apply_queue_changes(first_queue_position(_group_id, _log_id, _partition, 0));  -- for redriven jobs
END
$$;

-- report_expired_jobs: logs that jobs of a queue have been dead-lettered because of its hold_limit_ms().
CREATE OR REPLACE FUNCTION pgcursus_internal.report_expired_jobs(_group text, _log_id bigint, _partition int, _count bigint)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RAISE WARNING '% % unsettled jobs of queue "%" in partition % of topic "%", because they have outlived its cleanup for longer than max_hold',
    CASE WHEN dead_letter_topic_name(_log_id, '.dlq') IS NULL THEN 'dropped' ELSE 'dead-lettered' END,
    _count, _group, _partition, topic_of_log(_log_id);
END
$$;

-- note_queue_hold (private): records that a queue's jobs from _first to _due are in the way of a cleanup.
--
-- Arguments: _limit_ms  as hold_limit_ms().
-- Tables:    queue_holds, retention_schedule (written).
--
-- A row of queue_holds tells since when that is so for the jobs below an offset. As more jobs come due, a hold gains up to ten
-- rows per limit, or per week.
CREATE OR REPLACE FUNCTION pgcursus_internal.note_queue_hold(
  _group_id bigint, _log_id bigint, _partition int, _cleanup text, _first bigint, _due bigint, _limit_ms bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now  CONSTANT timestamptz := clock_timestamp();
  _step CONSTANT interval := coalesce(_limit_ms * interval '1 millisecond', interval '7 days') / 10;
BEGIN
  PERFORM FROM queue_holds h WHERE h.log_id = _log_id AND h.partition = _partition AND h.group_id = _group_id AND h.cleanup = _cleanup;
  IF NOT FOUND THEN
    PERFORM schedule_retention(_log_id, _partition);
    RAISE WARNING 'unsettled jobs of queue "%" are holding back % of partition % of topic "%" at offset %',
      (SELECT g.name FROM group_definitions g WHERE g.group_id = _group_id), _cleanup, _partition, topic_of_log(_log_id), _first
      USING HINT = 'Start its workers, or delete the queue.';
  END IF;
  DELETE FROM queue_holds h
   WHERE h.ctid = ANY (ARRAY(SELECT o.ctid
                               FROM queue_holds o
                              WHERE o.log_id = _log_id AND o.partition = _partition AND o.group_id = _group_id
                                AND o.cleanup = _cleanup AND o.end_offset <= _first
                                FOR UPDATE SKIP LOCKED));
  INSERT INTO queue_holds
  SELECT _log_id, _partition, _group_id, _cleanup, _now, _due
   WHERE NOT EXISTS (SELECT FROM queue_holds h
                      WHERE h.log_id = _log_id AND h.partition = _partition AND h.group_id = _group_id
                        AND h.cleanup = _cleanup AND (h.end_offset >= _due OR h.held_since + _step > _now));
END
$$;

-- expire_waiting_jobs (private): dead-letters the next chunk of a queue's jobs below an offset that were never delivered.
--
-- Arguments: _reason  the error text of the dead letters.
-- Returns:   the number of jobs; 0 also if a worker has locked the partition, or the dead-letter topic cannot be created.
-- Errors:    as dead_letter_records().
-- Tables:    queue_positions (written), and as claim_next_jobs() and dead_letter_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_waiting_jobs(
  _group_id bigint, _log_id bigint, _partition int, _end bigint, _reason text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _position queue_positions;
  _row      queue_deliveries;
  _seen     record;
BEGIN
  IF EXISTS (SELECT FROM queue_position(_group_id, _log_id, _partition) q WHERE q.next_offset >= _end) THEN
    RETURN 0::bigint;
  ELSIF can_dead_letter(_log_id) THEN
    _position := try_lock_jobs(_group_id, _log_id, _partition);
  END IF;
  IF _position.version IS NULL THEN
    RETURN 0::bigint;
  END IF;
  _seen := claim_next_jobs(_group_id, _log_id, _partition, _position.next_offset, _end, job_chunk_count(), job_chunk_bytes());
  SELECT _log_id, _partition, _group_id, 0, false
    INTO _row.log_id, _row.partition, _row.group_id, _row.delivery_count, _row.has_copy;
  PERFORM dead_letter_records(_row, _seen.offsets, _reason);
  _position.next_offset := _seen.next_offset;
  _position.rows_from := first_delivery_offset(_position);
  PERFORM store_queue_position(_position);
  RETURN count_offsets(_seen.offsets);
END
$$;
