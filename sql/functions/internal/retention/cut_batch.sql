-- cut_batch: removes the leading records of a row and raises its base offset.
--
-- Arguments: _log_id, _partition, _base_offset  the row; _to  the first offset to keep, at most its last offset.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    record_batches, stream_versions (written).
--
-- The log start offset must be on a row boundary. If compaction has left no record to keep, the row stays unchanged
-- below the log start offset. The caller saves the producer's state with save_producer_states() first.
--
-- A packed row keeps its bytes, and readers skip the removed records.
CREATE OR REPLACE FUNCTION pgcursus_internal.cut_batch(_log_id bigint, _partition int, _base_offset bigint, _to bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _count CONSTANT int := (_to - _base_offset)::int;
  _cut   record;
BEGIN
  UPDATE record_batches b
     SET base_offset = _to,
         record_count = b.record_count - _count,
         packed_skip = coalesce(b.packed_skip, 0) + _count,
         (timestamps, timestamp_starts) = (SELECT s.timestamps, s.starts
                                             FROM skip_timestamps(b.timestamps, b.timestamp_starts, _count) s),
         first_sequence = CASE WHEN b.last_sequence - b.first_sequence = b.record_count - 1
                               THEN b.first_sequence + _count ELSE b.first_sequence END
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _base_offset AND b.packed IS NOT NULL;
  IF FOUND THEN
    RETURN;
  END IF;

  SELECT array_agg(r.stays ORDER BY r.n) AS keep, bool_or(r.stays) AS keeps_any,
         coalesce(sum(r.byte_count) FILTER (WHERE NOT r.stays), 0) AS removed_bytes
    INTO _cut
    FROM (SELECT e.n, b.base_offset + coalesce(e.offset_delta, e.n - 1) >= _to AS stays, e.byte_count
            FROM record_batches b
           CROSS JOIN LATERAL unnest(record_sizes(b), b.offset_deltas) WITH ORDINALITY AS e (byte_count, offset_delta, n)
           WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _base_offset) r;
  IF _cut.keeps_any IS NOT TRUE THEN
    RETURN;
  END IF;
  UPDATE stream_versions v
     SET base_offset = _to
   WHERE v.ctid = ANY (ARRAY(
           SELECT (SELECT o.ctid  -- one lookup for each event, whatever the statistics
                     FROM stream_versions o
                    WHERE o.log_id = _log_id AND o.stream_key = short_key(e.key) AND o.version = e.version
                      AND o.partition = _partition AND o.base_offset = _base_offset AND o.record_offset >= _to)
             FROM record_batches b, unnest(b.keys, b.aggregate_versions) AS e (key, version)
            WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _base_offset));
  PERFORM keep_records(_log_id, _partition, _base_offset, _cut.keep, _cut.removed_bytes);
  UPDATE record_batches b
     SET base_offset = _to,
         offset_deltas = ARRAY(SELECT d.delta - _count
                                 FROM unnest(b.offset_deltas) WITH ORDINALITY AS d (delta, n)
                                ORDER BY d.n),
         -- append() relies on first_sequence corresponding to base_offset.
         first_sequence = CASE WHEN b.idempotent THEN b.first_sequence + _to - _base_offset ELSE b.first_sequence END
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _base_offset;
END
$$;
