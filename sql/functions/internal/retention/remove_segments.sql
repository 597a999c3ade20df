-- remove_segments: advances the local log start offset past the segments that end at or below an offset.
--
-- Arguments: _cleaner  from lock_cleaner_state(); _earliest  the local log start offset; _end;
--            _offloads  as advance_log_start().
-- Returns:   cleaner  the new state; earliest  the new local log start offset.
-- Errors:    none.
-- Tables:    log_segments (written), and as advance_log_start().
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_segments(
  _cleaner pgcursus_internal.cleaner_states, _earliest bigint, _end bigint, _offloads boolean,
  OUT cleaner pgcursus_internal.cleaner_states, OUT earliest bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _removed record;
BEGIN
  cleaner := _cleaner;
  WITH removed AS (
    DELETE FROM log_segments s
     WHERE s.log_id = cleaner.log_id AND s.partition = cleaner.partition
       AND s.base_offset >= _earliest AND s.base_offset < _end AND s.end_offset <= _end
    RETURNING s.*)
  SELECT max(r.end_offset) AS end_offset, sum(r.byte_count)::bigint AS byte_count, sum(r.keyed_bytes)::bigint AS keyed_bytes
    INTO _removed
    FROM removed r;
  earliest := coalesce(_removed.end_offset, _earliest);
  IF earliest > _earliest THEN
    cleaner.closed_bytes := cleaner.closed_bytes - _removed.byte_count;
    cleaner.keyed_bytes := cleaner.keyed_bytes - _removed.keyed_bytes;
    cleaner := advance_log_start(cleaner, earliest, _offloads);
  END IF;
END
$$;
