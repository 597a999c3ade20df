-- move_committed_offset: makes an offset the committed one, whether it is greater or less.
--
-- Arguments: _group_id, _log_id, _partition, _offset.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    offset_commits (written), offset_trim_progress (locked).
--
-- The greatest offset counts, so those above go. Ordinary commits only insert and never come here. The
-- caller holds the group's advisory lock. Trimming passes by while its row is locked: the two would
-- otherwise delete the same rows, each in an order of its own.
CREATE OR REPLACE FUNCTION pgcursus.move_committed_offset(
  _group_id bigint, _log_id bigint, _partition int, _offset bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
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
