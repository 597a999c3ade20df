-- merge_segments: replaces the closed segments that overlap a range by one, so that no object spans two.
--
-- Arguments: _log_id, _partition  whose row in partition_states the caller has locked; _from, _to  the range, excluding _to.
-- Returns:   the segment.
-- Errors:    none.
-- Tables:    log_segments (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.merge_segments(_log_id bigint, _partition int, _from bigint, _to bigint)
RETURNS pgcursus_internal.log_segments
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _merged log_segments := segment_at(_log_id, _partition, _from);
BEGIN
  IF _merged.end_offset < _to THEN
    WITH removed AS (
      DELETE FROM log_segments s
       WHERE s.log_id = _log_id AND s.partition = _partition AND s.base_offset >= _merged.base_offset AND s.base_offset < _to
      RETURNING s.*)
    INSERT INTO log_segments (log_id, partition, base_offset, end_offset, byte_count, keyed_bytes, last_appended_at, timestamp_lead_ms)
    SELECT _log_id, _partition, min(r.base_offset), max(r.end_offset), sum(r.byte_count), sum(r.keyed_bytes), max(r.last_appended_at),
           max(unix_ms(r.last_appended_at)::numeric + r.timestamp_lead_ms) - unix_ms(max(r.last_appended_at))
      FROM removed r
    RETURNING * INTO _merged;
  END IF;
  RETURN _merged;
END
$$;
