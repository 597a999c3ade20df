-- upload_again: retires the objects of a partition from a local offset on, so that their records are uploaded again.
--
-- Arguments: _log_id, _partition; _offset  in the first object that the store may lack; NULL: the local log start offset.
-- Returns:   nothing. It does nothing if the record at that offset is not in PostgreSQL, or not uploaded.
-- Errors:    none.
-- Tables:    partition_states, remote_objects, cleaner_states (written), and as schedule_retention().
--
-- The later objects are retired too, because the stored ones have no gaps.
CREATE OR REPLACE FUNCTION pgcursus_internal.upload_again(_log_id bigint, _partition int, _offset bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
BEGIN
  SELECT coalesce(_offset, p.earliest_offset) INTO _offset
    FROM partition_states p
   WHERE p.log_id = _log_id AND p.partition = _partition
     AND coalesce(_offset, p.earliest_offset) BETWEEN p.earliest_offset AND p.remote_end_offset - 1
     FOR NO KEY UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  WITH retired AS (
    UPDATE remote_objects o SET (state, retired_at, blocks) = ('retired', clock_timestamp(), NULL)
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored' AND o.end_offset > _offset
    RETURNING o.base_offset, o.size)
  UPDATE partition_states p
     SET (remote_end_offset, remote_bytes) = (
           SELECT CASE WHEN min(r.base_offset) > p.log_start_offset THEN min(r.base_offset) END, p.remote_bytes - sum(r.size)
             FROM retired r)
   WHERE p.log_id = _log_id AND p.partition = _partition;
  -- A broker may be reading the retired objects, which proves nothing about their replacements.
  PERFORM store_cleaner_state(end_transfer(u, _has_failed => NULL))
     FROM cleaner_states u
    WHERE u.log_id = _log_id AND u.partition = _partition;
  PERFORM schedule_retention(_log_id, _partition);
END
$$;
