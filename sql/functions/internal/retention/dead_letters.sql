-- Retention in a dead-letter topic, which must keep the dead jobs.
--
-- Problem
--   A dead job exists only as its dead letter, and stays until it is retried or discarded. Stopping retention at the first such
--   letter would keep all later ones too, including those that were discarded.
--
-- Design
--   Before retention removes the expired segments of a dead-letter topic, sweep_dead_letters() removes from them every record
--   that is not the letter of a dead job, as compaction would. The log start offset then advances to the first segment that still
--   has a record. A sweep reads all kept letters, so it is repeated only when another segment has expired or one of the kept
--   letters has been settled.
--
--   Dead jobs expire like other records if the topic has a retention limit of its own, or their queue is_reader_queue() or no
--   longer exists.
--
-- Invariants
--   * A letter is kept unless redrive_progress says that its queue has handled it (queues_with_letters()).
--   * The partition's last record stays, so that consumers reach the end offset. So do the records of transactions, which only a
--     client can have written.

-- keeps_dead_letters: tests whether retention has to leave the letters of dead jobs in a topic.
CREATE OR REPLACE FUNCTION pgcursus_internal.keeps_dead_letters(_topic pgcursus_internal.topic_definitions)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _topic.dead_letters_of IS NOT NULL AND right(_topic.name, 4) = '.dlq'
     AND coalesce(_topic.retention_ms, -1) < 0 AND coalesce(_topic.retention_bytes, -1) < 0
$$;

-- sweep_dead_letters: removes the next chunk of expired records that no queue needs from a partition of a dead-letter topic.
--
-- Arguments: _cleaner  from lock_cleaner_state(); _earliest  the log start offset; _end  the records below it have expired.
-- Returns:   cleaner  the new state; more  the sweep continues;
--            settled_end  retention may remove the segments below this offset, at most _end.
-- Errors:    none.
-- Tables:    queue_holds (written), and as queues_with_letters() and sweep_chunk().
CREATE OR REPLACE FUNCTION pgcursus_internal.sweep_dead_letters(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _earliest bigint, _end bigint,
  OUT cleaner pgcursus_internal.cleaner_states, OUT more boolean, OUT settled_end bigint)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _queues  CONSTANT unhandled_letters[] := ARRAY(SELECT u FROM queues_with_letters(_topic, _end) u WHERE upper(u.offsets) > _earliest);
  _version CONSTANT bigint := hashtextextended(concat(_end, _queues), 0);
BEGIN
  cleaner := _cleaner;
  more := false;
  IF cleaner.partition <> 0 OR cardinality(_queues) = 0 THEN
    PERFORM end_queue_holds(cleaner.log_id, cleaner.partition, 'dead letters');
    settled_end := _end;
    RETURN;
  END IF;

  IF coalesce(cleaner.swept_offset, _end) >= _end AND cleaner.sweep_version IS DISTINCT FROM _version THEN
    PERFORM end_queue_holds(cleaner.log_id, 0, 'dead letters');
    cleaner.sweep_version := _version;
    cleaner.swept_offset := _earliest;
  END IF;
  IF cleaner.swept_offset < _end THEN
    cleaner := sweep_chunk(_topic, _queues, cleaner, greatest(cleaner.swept_offset, _earliest), _end);
    more := true;
  END IF;
  settled_end := _earliest;
  IF NOT more THEN  -- after a sweep, one of the first rows has such a letter, or few rows are left
    settled_end := coalesce((SELECT b.base_offset
                               FROM record_batches b
                              WHERE b.log_id = cleaner.log_id AND b.partition = 0 AND b.base_offset >= _earliest AND b.base_offset < _end
                                AND EXISTS (SELECT FROM letters_of_row(b, _queues) l WHERE l.group_id IS NOT NULL)
                              ORDER BY b.base_offset
                              LIMIT 1), _end);
  END IF;
END
$$;

-- queues_with_letters (private): returns the queues whose dead jobs a dead-letter topic keeps.
--
-- Returns:   offsets  those below _end that can have a dead job of the queue.
-- Tables:    group_definitions, topic_definitions, redrive_progress (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.queues_with_letters(_topic pgcursus_internal.topic_definitions, _end bigint)
RETURNS SETOF pgcursus_internal.unhandled_letters
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY
  SELECT g.group_id, g.name::text, int8multirange(int8range(0, _end)) - coalesce(p.offsets, '{}')
    FROM topic_definitions s
    JOIN group_definitions g ON g.registered AND g.selector = 'queue' AND s.name = ANY (g.topics)
    LEFT JOIN redrive_progress p ON p.log_id = _topic.log_id AND p.group_name = g.name
   WHERE s.name = _topic.dead_letters_of AND NOT is_reader_queue(g, s)
   ORDER BY g.group_id;
END
$$;

-- letters_of_row (private): returns the records of a row of a dead-letter topic.
--
-- Returns:   n  the index in the row; group_id  the queue whose dead job it is, or NULL.
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.letters_of_row(_row pgcursus_internal.record_batches, _queues pgcursus_internal.unhandled_letters[])
RETURNS TABLE (n bigint, record_offset bigint, byte_count int, headers bytea, group_id bigint)
LANGUAGE sql STABLE
AS $$
  SELECT e.n, o.record_offset, e.byte_count, e.headers, q.group_id
    FROM unnest(pgcursus_internal.record_sizes(_row), _row.headers, _row.offset_deltas) WITH ORDINALITY AS e (byte_count, headers, offset_delta, n)
   CROSS JOIN LATERAL (SELECT _row.base_offset + coalesce(e.offset_delta, e.n - 1) AS record_offset) o
    LEFT JOIN unnest(_queues) q ON q.offsets @> o.record_offset AND pgcursus_internal.has_failed_in(e.headers, q.name)
$$;

-- sweep_chunk (private): removes the records that no queue needs from the next rows of one segment.
--
-- Returns:   the new state, with swept_offset after those rows.
-- Tables:    queue_holds, job_outcomes (written), and as keep_records(), delete_batches() and finish_chunk().
--
-- A row of queue_holds names each queue that has a letter left. The outcome of a job ends with its letter, although the log start
-- offset stays; see forget_job_states().
CREATE OR REPLACE FUNCTION pgcursus_internal.sweep_chunk(
  _topic pgcursus_internal.topic_definitions, _queues pgcursus_internal.unhandled_letters[], _cleaner pgcursus_internal.cleaner_states,
  _from bigint, _end bigint)
RETURNS pgcursus_internal.cleaner_states
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _log_id     CONSTANT bigint := _cleaner.log_id;
  _segment    CONSTANT log_segments := segment_at(_log_id, 0, _from);
  _bound      CONSTANT bigint := least(_segment.end_offset, _end);
  _to         CONSTANT bigint := coalesce(chunk_end(_log_id, 0, _from, _bound, 1000), _bound);
  _last       CONSTANT bigint := partition_end(_log_id, 0) - 1;
  _emptied    bigint[] := ARRAY[]::bigint[];
  _bytes      bigint := 0::bigint;
  _is_changed boolean;
  _batch      record;
BEGIN
  FOR _batch IN
    WITH records AS MATERIALIZED (
      SELECT b.base_offset, l.*, l.group_id IS NOT NULL OR l.record_offset >= least(_end, _last) OR b.transaction_id IS NOT NULL AS stays
        FROM record_batches b, letters_of_row(b, _queues) l
       WHERE b.log_id = _log_id AND b.partition = 0 AND b.base_offset >= _from AND b.base_offset < _to AND b.kind = batch_kind('data')
    ), holds AS (
      INSERT INTO queue_holds (log_id, partition, group_id, cleanup, held_since)
      SELECT DISTINCT _log_id, 0, r.group_id, 'dead letters', now() FROM records r WHERE r.group_id IS NOT NULL
          ON CONFLICT DO NOTHING
    ), outcomes AS (
      UPDATE job_outcomes j SET letter_from = NULL
       WHERE j.ctid = ANY (ARRAY(
               SELECT (SELECT o.ctid
                         FROM topic_definitions s, group_definitions g, job_outcomes o
                        WHERE s.name = _topic.dead_letters_of AND g.name = h ->> '__dlq.errors.group'
                          AND o.log_id = s.log_id AND o.job_id = dead_letter_id(h) AND o.group_id = g.group_id
                          AND o.letter_from <= r.record_offset
                          FOR UPDATE OF o SKIP LOCKED)
                 FROM records r, headers_of(r.headers) h
                WHERE NOT r.stays))
    )
    SELECT r.base_offset, array_agg(r.stays ORDER BY r.n) AS keep, bool_or(r.stays) AS keeps_any,
           sum(r.byte_count) FILTER (WHERE NOT r.stays) AS removed_bytes
      FROM records r
     GROUP BY r.base_offset
    HAVING NOT bool_and(r.stays)
  LOOP
    _bytes := _bytes + _batch.removed_bytes;
    IF _batch.keeps_any THEN
      PERFORM keep_records(_log_id, 0, _batch.base_offset, _batch.keep, _batch.removed_bytes);
    ELSE
      _emptied := _emptied || _batch.base_offset;
    END IF;
  END LOOP;

  _is_changed := FOUND;
  PERFORM delete_batches(_log_id, 0, _emptied);
  _cleaner := finish_chunk(_cleaner, _segment, _to, _is_changed, _bytes, _keyed_bytes => 0, _has_deleted_rows => _emptied <> '{}');
  _cleaner.swept_offset := _to;
  RETURN _cleaner;
END
$$;
