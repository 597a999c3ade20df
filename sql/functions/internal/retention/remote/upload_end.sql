-- upload_end: where the range ends that becomes one object.
--
-- Arguments: _topic; _cleaner  the partition's cleaner state; _first, _base  from next_upload(), which is due.
-- Returns:   the end of the last segment in the range.
-- Errors:    none.
-- Tables:    log_segments, housekeeping_progress (read), and as cleanable_end() and local_readers().
--
-- The range takes the following segments that are due, up to the size of a tiered topic's segment. Retention then treats
-- them as one, so they must not span more than a tenth of a limit that is still to remove them. For the same
-- reason the range does not span the position of the slowest reader in SQL.
CREATE OR REPLACE FUNCTION pgcursus_internal.upload_end(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _first pgcursus_internal.log_segments,
  _base bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _now        CONSTANT timestamptz := clock_timestamp();
  _end        bigint := _first.end_offset;
  _bytes      bigint := _first.byte_count;
  _after      bigint;
  _bound      bigint;
  _is_expired boolean;
  _max        record;
  _segment    log_segments;
BEGIN
  IF _base > _first.base_offset OR _end = _cleaner.active_base THEN
    RETURN _end;
  END IF;
  _after := bytes_after(_cleaner, _first);
  _bound := least(cleanable_end(_cleaner.log_id, _cleaner.partition),
                  (SELECT min(r.first_offset) FROM local_readers(_cleaner.log_id, _cleaner.partition, _base, _cleaner.active_base) r
                   HAVING min(r.first_offset) >= _end));
  _is_expired := (local_expiry(_topic, _first, _after) <= _now) IS TRUE;
  SELECT least(r.period, l.period) / 10 AS period, least(least(r.size_limit, l.size_limit) / 10, 67108864) AS bytes INTO _max
    FROM housekeeping_progress h
   CROSS JOIN retention_rules(_topic, h.reviewed_limits[1], h.reviewed_limits[2]) r
    LEFT JOIN local_retention_rules(_topic) l ON NOT _is_expired
   WHERE h.task = 'retention';
  FOR _segment IN
    SELECT s.*
      FROM log_segments s
     WHERE s.log_id = _cleaner.log_id AND s.partition = _cleaner.partition AND s.base_offset >= _end
     ORDER BY s.base_offset
     LIMIT 1000
  LOOP
    _bytes := _bytes + _segment.byte_count;
    _after := _after - _segment.byte_count;
    EXIT WHEN _segment.end_offset > _bound OR copy_lag_end(_topic, _segment, _after) > _now
           OR (_bytes <= _max.bytes) IS NOT TRUE OR segment_time(_segment, _now) > segment_time(_first, _now) + _max.period
           OR greatest(_first.last_appended_at, _segment.last_appended_at) > _now  -- see record_clock_step()
           OR (_is_expired AND (local_expiry(_topic, _segment, _after) <= _now) IS NOT TRUE);
    _end := _segment.end_offset;
  END LOOP;
  RETURN _end;
END
$$;
