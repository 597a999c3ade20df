-- merge_empty_segments: merges the previous segment into a closed segment if compaction has left both without rows.
--
-- Arguments: _log_id, _partition, _base_offset  of the segment. The caller holds lock_cleaner_state().
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    log_segments (written), record_batches (read).
--
-- This bounds a partition's segments, and the steps of a compaction pass, by its rows instead of by its age. The later
-- segment keeps its times, so no record expires later, and no consumer's offset falls below the log start offset sooner.
CREATE OR REPLACE FUNCTION pgcursus_internal.merge_empty_segments(_log_id bigint, _partition int, _base_offset bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _previous CONSTANT log_segments := segment_at(_log_id, _partition, _base_offset - 1);
  _segment  CONSTANT log_segments := segment_at(_log_id, _partition, _base_offset);
BEGIN
  IF _previous.byte_count = 0 AND _segment.byte_count = 0
     AND chunk_end(_log_id, _partition, _previous.base_offset, _segment.end_offset, 1) IS NULL THEN
    DELETE FROM log_segments s WHERE s.log_id = _log_id AND s.partition = _partition AND s.base_offset = _previous.base_offset;
    UPDATE log_segments s  -- trim_local_records() prorates keyed_bytes, so they may not be 0
       SET (base_offset, keyed_bytes) = (_previous.base_offset, s.keyed_bytes + _previous.keyed_bytes)
     WHERE s.log_id = _log_id AND s.partition = _partition AND s.base_offset = _base_offset;
  END IF;
END
$$;
