-- segment_at: the closed segment that contains an offset.
--
-- Arguments: _log_id, _partition, _offset.
-- Returns:   its row; NULL when there is none.
-- Errors:    none.
-- Tables:    log_segments (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.segment_at(_log_id bigint, _partition int, _offset bigint)
RETURNS pgcursus_internal.log_segments
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _segment log_segments;
BEGIN
  SELECT s.* INTO _segment
    FROM (SELECT c.*
            FROM log_segments c
           WHERE c.log_id = _log_id AND c.partition = _partition AND c.base_offset <= _offset
           ORDER BY c.base_offset DESC
           LIMIT 1) s
   WHERE s.end_offset > _offset;
  RETURN _segment;
END
$$;
