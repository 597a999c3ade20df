-- store_queue_position: replaces a queue's position row with the next version.
--
-- Tables:    queue_positions (written).
--
-- The caller holds lock_queue_partition() or lock_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.store_queue_position(_position pgcursus_internal.queue_positions)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  DELETE FROM queue_positions q
   WHERE q.log_id = _position.log_id AND q.partition = _position.partition AND q.group_id = _position.group_id
     AND q.version = _position.version;
  _position.version := _position.version + 1;
  _position.moved_at := clock_timestamp();
  INSERT INTO queue_positions VALUES (_position.*);
END
$$;
