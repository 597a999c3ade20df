-- next_upload: where a partition's next upload starts, and when it may.
--
-- Arguments: _topic; _cleaner  the partition's cleaner state.
-- Returns:   base_offset  the first offset that is not uploaded; segment  the closed segment that contains it;
--            due_at       as copy_lag_end(). All are NULL if there is nothing to upload.
-- Errors:    none.
-- Tables:    partition_states, log_segments (read).
--
-- The row of an object and its index entries take almost 1 KiB, so a smaller object makes the database larger.
-- finish_upload() adds the difference to the partition's upload_debt, and larger objects repay it. Beyond a debt of 48 KiB,
-- segments wait until they have enough bytes together.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_upload(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states,
  OUT base_offset bigint, OUT segment pgcursus_internal.log_segments, OUT due_at timestamptz)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _min_bytes CONSTANT bigint := _cleaner.upload_debt + 1024 - 48 * 1024;
  _after     bigint;
BEGIN
  SELECT greatest(p.remote_end_offset, p.earliest_offset) INTO base_offset
    FROM partition_states p, local_retention_rules(_topic)
   WHERE p.log_id = _cleaner.log_id AND p.partition = _cleaner.partition
     AND greatest(p.remote_end_offset, p.earliest_offset) < _cleaner.active_base;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  segment := segment_at(_cleaner.log_id, _cleaner.partition, base_offset);
  IF segment.byte_count < _min_bytes OR (_topic.configs ->> 'remote.copy.lag.ms')::bigint <> 0 THEN
    _after := bytes_after(_cleaner, segment);
  END IF;
  due_at := CASE WHEN segment.byte_count + _after - _cleaner.active_bytes < _min_bytes THEN 'infinity'
                 ELSE copy_lag_end(_topic, segment, _after) END;
END
$$;
