-- next_offload: the segment that a partition offloads next, and when it may.
--
-- Arguments: _topic; _cleaner  the partition's cleaner state.
-- Returns:   segment  the first local one; NULL unless it is uploaded;
--            due_at   when it exceeds the local limits; NULL: not without appends, or a reader in SQL still needs it.
-- Errors:    none.
-- Tables:    partition_states, log_segments (read), and as local_readers().
CREATE OR REPLACE FUNCTION pgcursus_internal.next_offload(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states,
  OUT segment pgcursus_internal.log_segments, OUT due_at timestamptz)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
BEGIN
  SELECT s.* INTO segment
    FROM partition_states p, segment_at(p.log_id, p.partition, p.earliest_offset) s
   WHERE p.log_id = _cleaner.log_id AND p.partition = _cleaner.partition AND s.end_offset <= p.remote_end_offset;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  due_at := local_expiry(_topic, segment, _cleaner.closed_bytes + _cleaner.active_bytes - segment.byte_count);
  IF due_at <= clock_timestamp()
     AND EXISTS (SELECT FROM local_readers(segment.log_id, segment.partition, segment.base_offset, segment.end_offset)) THEN
    due_at := NULL;
  END IF;
END
$$;
