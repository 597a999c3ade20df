-- bytes_after: the measured size of the records that follow a closed segment.
--
-- Arguments: _cleaner  the partition's cleaner state; _segment.
-- Errors:    none.
-- Tables:    log_segments (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_after(
  _cleaner pgcursus_internal.cleaner_states, _segment pgcursus_internal.log_segments)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN _cleaner.active_bytes + (
    SELECT coalesce(sum(s.byte_count), 0)::bigint
      FROM log_segments s
     WHERE s.log_id = _cleaner.log_id AND s.partition = _cleaner.partition AND s.base_offset >= _segment.end_offset);
END
$$;
