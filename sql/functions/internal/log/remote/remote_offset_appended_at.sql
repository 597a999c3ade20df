-- remote_offset_appended_at: the start of the first stored block that has a record appended at or after a time.
--
-- Arguments: as offset_appended_at().
-- Returns:   an offset in the range; _end if there is no such block.
-- Errors:    none.
-- Tables:    remote_objects (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.remote_offset_appended_at(
  _log_id bigint, _partition int, _earliest bigint, _end bigint, _time timestamptz)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN least(_end, (
    SELECT greatest(f.base_offset, _earliest)
      FROM remote_objects o
     CROSS JOIN LATERAL (SELECT b.base_offset
                           FROM unnest(o.blocks) b
                          WHERE b.end_offset > _earliest AND b.last_appended_at >= _time
                          LIMIT 1) f
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored' AND o.end_offset > _earliest
       AND o.last_appended_at >= _time
     ORDER BY o.last_appended_at, o.end_offset  -- the times never decrease
     LIMIT 1));
END
$$;
