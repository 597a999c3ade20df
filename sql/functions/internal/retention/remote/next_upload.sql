-- next_upload: the range that a partition uploads next, and when it may (KIP-1241).
--
-- Arguments: _topic; _cleaner  the partition's cleaner state.
-- Returns:   base_offset  the first offset that is not uploaded; segment  the closed segment that contains it;
--            due_at       when the segment is old enough or has enough bytes after it; infinity: not without appends.
--            All are NULL if there is nothing to upload.
-- Errors:    none.
-- Tables:    partition_states, log_segments (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.next_upload(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states,
  OUT base_offset bigint, OUT segment pgcursus_internal.log_segments, OUT due_at timestamptz)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _lag_ms    CONSTANT bigint := coalesce((_topic.configs ->> 'remote.copy.lag.ms')::bigint, 0);
  _lag_bytes CONSTANT bigint := coalesce((_topic.configs ->> 'remote.copy.lag.bytes')::bigint, -1);
  _local     record;
BEGIN
  SELECT r.period, r.size_limit, greatest(p.remote_end_offset, p.earliest_offset) AS next_offset INTO _local
    FROM partition_states p, local_retention_rules(_topic) r
   WHERE p.log_id = _cleaner.log_id AND p.partition = _cleaner.partition;
  IF (_local.next_offset < _cleaner.active_base) IS NOT TRUE THEN
    RETURN;
  END IF;
  base_offset := _local.next_offset;
  segment := segment_at(_cleaner.log_id, _cleaner.partition, base_offset);
  due_at := least(segment.last_appended_at, now());
  IF _lag_ms = 0 THEN
    RETURN;
  ELSIF (_cleaner.active_bytes + (SELECT coalesce(sum(s.byte_count), 0)
                                    FROM log_segments s
                                   WHERE s.log_id = _cleaner.log_id AND s.partition = _cleaner.partition
                                     AND s.base_offset >= segment.end_offset)
         >= coalesce(nullif(_lag_bytes, -1), _local.size_limit)) IS NOT TRUE THEN
    due_at := coalesce(segment_time(segment, now()) + CASE _lag_ms WHEN -1 THEN _local.period ELSE bounded_interval(_lag_ms) END,
                       'infinity');
  END IF;
END
$$;
