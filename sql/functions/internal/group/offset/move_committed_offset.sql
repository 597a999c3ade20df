-- move_committed_offset: sets a committed offset, backward or forward. The caller holds the group's advisory lock.
--
-- Tables:    offset_commits (written), offset_trim_progress (locked).
--
-- The highest stored offset is the committed one, so higher rows are deleted. The lock on offset_trim_progress keeps
-- trim_offset_commits() from deleting the same rows in another order, which could deadlock.
CREATE OR REPLACE FUNCTION pgcursus_internal.move_committed_offset(
  _group_id bigint, _log_id bigint, _partition int, _offset bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM FROM offset_trim_progress FOR SHARE;
  DELETE FROM offset_commits o
   WHERE o.group_id = _group_id AND o.log_id = _log_id AND o.partition = _partition
     AND o.next_offset >= _offset;
  INSERT INTO offset_commits (group_id, log_id, partition, next_offset)
  VALUES (_group_id, _log_id, _partition, _offset);
END
$$;
