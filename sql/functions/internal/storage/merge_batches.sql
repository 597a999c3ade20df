-- merge_batches: the same records in fewer rows.
--
-- Arguments: _batches  rows of one partition that leave their slice, in their order. The caller has locked the
--                      partition's row in partition_states.
-- Returns:   rows in their place: small neighbours as one of up to 64 KiB, the others as they are.
-- Errors:    none.
-- Tables:    topic_definitions, log_upkeep, log_segments, node_registrations (read).
--
-- A row of one short record takes more room than the record, and longer to read. Those that move are written anyway,
-- so merging them costs no write-ahead log; those that go with their slice are not worth it.
--
-- What others know of rows stays true. A row lies in one segment, which retention has measured, and begins in the
-- 65536 offsets that its peak_timestamp speaks of. It has one transaction, and one idempotent producer with sequences
-- that go on. Event streams and compaction pick single records out of rows, so their topics keep small ones.
CREATE OR REPLACE FUNCTION pgcursus.merge_batches(_batches pgcursus.record_batches[])
RETURNS SETOF pgcursus.record_batches
LANGUAGE plpgsql STABLE STRICT
AS $$
DECLARE
  _small_bytes CONSTANT int := 4096;
  _most_bytes  CONSTANT int := 65536;
  _last        record_batches := _batches[1];
  _next        record_batches;
  _run         record_batches[];
  _run_bytes   int := 0;
  _bytes       int;
  _is_fit      boolean;
  _was_fit     boolean := false;
  _measured    bigint;    -- NULL: nothing of this partition is merged
  _borders     bigint[];  -- of segments
BEGIN
  -- Consumers get whole rows, so a row must not span the high watermark.
  SELECT least(u.measured_offset, replication_limit(u.log_id, u.partition, false)),
         u.active_base || ARRAY(SELECT s.base_offset
                                  FROM log_segments s
                                 WHERE s.log_id = u.log_id AND s.partition = u.partition
                                   AND s.base_offset BETWEEN _last.base_offset
                                                         AND (_batches[cardinality(_batches)]).base_offset)
    INTO _measured, _borders
    FROM log_upkeep u
    JOIN topic_definitions t USING (log_id)
   WHERE u.log_id = _last.log_id AND u.partition = _last.partition
     AND NOT t.event_sourcing AND t.cleanup_policy = 'delete' AND u.indexed_offset IS NULL
     AND NOT EXISTS (SELECT FROM node_registrations n WHERE NOT n.splits_rows AND n.lost_at IS NULL);

  FOREACH _next IN ARRAY _batches LOOP
    -- A slice of an array is not compressed.
    _bytes := greatest(pg_column_size(_next),
                       _next.byte_count + coalesce(pg_column_size(_next.headers[:]), 0)
                       + coalesce(pg_column_size(_next.metadata[:]), 0) + coalesce(pg_column_size(_next.event_types[:]), 0));
    _is_fit := _bytes <= _small_bytes AND _next.last_offset < _measured AND _next.record_count > 0
               AND _next.transaction_id IS NULL AND _next.offset_deltas IS NULL AND _next.peak_timestamp IS NOT NULL;
    IF _run IS NOT NULL AND (
         _was_fit AND _is_fit AND _run_bytes + _bytes <= _most_bytes
         AND _next.base_offset = _last.last_offset + 1 AND _next.base_offset <> ALL (_borders)
         AND (_next.base_offset >> 16) = (_last.base_offset >> 16)
         -- Nodes tell batches apart by their times, and clients whether a batch has times of its own.
         AND _next.appended_at > _last.appended_at AND (_next.timestamps IS NULL) = (_last.timestamps IS NULL)
         AND _next.idempotent = _last.idempotent
         AND (NOT _next.idempotent OR (_next.producer_id, _next.producer_epoch, _next.first_sequence - 1)
                                      = (_last.producer_id, _last.producer_epoch, _last.last_sequence))) IS NOT TRUE THEN
      RETURN NEXT join_batches(_run);
      _run := NULL;
      _run_bytes := 0;
    END IF;
    _run := array_append(_run, _next);
    _run_bytes := _run_bytes + _bytes;
    _last := _next;
    _was_fit := _is_fit;
  END LOOP;
  RETURN NEXT join_batches(_run);
END
$$;
