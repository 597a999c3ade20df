-- find_sequence: locates a sequence number of an idempotent producer, in the log or among its last removed batches.
--
-- Returns:   at most one row: sequences  those of its row or run; shift  the offset minus the sequence number;
--            is_removed  it is in a run, which may consist of several batches.
-- Tables:    record_batches, producer_states (read).
--
-- An idempotent row has consecutive sequences, and keeps its offset and sequence ranges when it is compacted. A
-- producer's rows never overlap, so only the first one that ends at or after the sequence can contain it.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_sequence(
  _log_id bigint, _partition int, _producer_id text, _producer_epoch bigint, _sequence bigint)
RETURNS TABLE (sequences int8range, shift bigint, is_removed boolean)
LANGUAGE sql STABLE
AS $$
  SELECT s.*
    FROM ((SELECT int8range(b.first_sequence, b.last_sequence, '[]') AS sequences, b.base_offset - b.first_sequence, false
             FROM pgcursus_internal.record_batches b
            WHERE b.log_id = _log_id AND b.partition = _partition AND b.producer_id = _producer_id
              AND b.producer_epoch = _producer_epoch AND b.last_sequence >= _sequence AND b.idempotent
            ORDER BY b.last_sequence
            LIMIT 1)
          UNION ALL
          SELECT r.sequences, r.shift, true
            FROM pgcursus_internal.producer_states p, unnest(p.removed_runs) r
           WHERE p.log_id = _log_id AND p.partition = _partition AND p.producer_id = _producer_id
             AND r.producer_epoch = _producer_epoch) s
   WHERE s.sequences @> _sequence
   LIMIT 1
$$;
