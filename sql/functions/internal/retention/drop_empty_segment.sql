-- drop_empty_segment: if compaction has left a segment without rows, gives its offsets to the previous segment.
--
-- Arguments: _log_id, _partition, _base_offset  a closed segment. The caller holds lock_cleaner_state().
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    log_segments (written), record_batches (read).
--
-- This bounds a partition's segments, and the steps of a compaction pass, by its rows instead of by its age. The previous
-- segment keeps its times, so its records expire as before.
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_empty_segment(_log_id bigint, _partition int, _base_offset bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _previous CONSTANT log_segments := segment_at(_log_id, _partition, _base_offset - 1);
BEGIN
  WITH dropped AS (
    DELETE FROM log_segments s
     WHERE s.log_id = _log_id AND s.partition = _partition AND s.base_offset = _base_offset
       AND _previous.end_offset = _base_offset AND s.byte_count = 0
       AND NOT EXISTS (SELECT
                         FROM record_batches b
                        WHERE b.log_id = _log_id AND b.partition = _partition
                          AND b.base_offset >= _base_offset AND b.base_offset < s.end_offset
                       OFFSET 0)  -- a range scan, not a join with the whole partition
    RETURNING s.end_offset, s.keyed_bytes)
  UPDATE log_segments s
     SET (end_offset, keyed_bytes) = (d.end_offset, s.keyed_bytes + d.keyed_bytes)  -- trim_local_records() prorates them
    FROM dropped d
   WHERE s.log_id = _log_id AND s.partition = _partition AND s.base_offset = _previous.base_offset;
END
$$;
