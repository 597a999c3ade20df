-- expired_segments_end: finds the oldest segments of a partition that exceed retention limits.
--
-- Arguments: _cleaner  from lock_cleaner_state(); _earliest  the local log start offset; _bound  no segment may end after it;
--            _period, _size_limit  as retention_rules().
-- Returns:   end_offset  where they end; _earliest if there are none; more  later segments were not examined.
-- Errors:    none.
-- Tables:    log_segments (read), and as record_clock_step().
CREATE OR REPLACE FUNCTION pgcursus_internal.expired_segments_end(
  _cleaner pgcursus_internal.cleaner_states, _earliest bigint, _bound bigint, _period interval, _size_limit bigint,
  OUT end_offset bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _limit   CONSTANT int := 200;
  _now     CONSTANT timestamptz := clock_timestamp();
  _size    bigint := _cleaner.closed_bytes + _cleaner.active_bytes;
  _count   int := 0;
  _segment log_segments;
BEGIN
  end_offset := _earliest;
  FOR _segment IN
    SELECT s.*
      FROM log_segments s
     WHERE s.log_id = _cleaner.log_id AND s.partition = _cleaner.partition AND s.base_offset >= _earliest
     ORDER BY s.base_offset
     LIMIT _limit
  LOOP
    IF _segment.end_offset > _bound
       OR (segment_time(_segment, _now) + _period < _now OR _size - _segment.byte_count >= _size_limit) IS NOT TRUE THEN
      PERFORM record_clock_step(_segment);
      EXIT;
    END IF;
    _count := _count + 1;
    end_offset := _segment.end_offset;
    _size := _size - _segment.byte_count;
  END LOOP;
  more := _count = _limit;
END
$$;
