-- store_queue_position: replaces a queue's position row with the next version.
--
-- Tables:    queue_positions (written).
--
-- Every version has a copy of the bounds, so their size is limited. Leases get the most ranges, because they can stay for
-- long, with many settled jobs between them. The caller holds lock_queue_partition() or lock_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.store_queue_position(_position pgcursus_internal.queue_positions)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
BEGIN
  IF _position.moved_at > _now THEN
    _position := after_clock_step(_position);
  END IF;
  IF pg_column_size(_position) > 1000 THEN
    _position.leased_offsets := limit_ranges(_position.leased_offsets, 128);
    _position.prefetched_offsets := limit_ranges(_position.prefetched_offsets, 16);
    _position.returned_offsets := limit_ranges(_position.returned_offsets, 16);
    _position.backoff_ends := limit_ranges(_position.backoff_ends, 16);
  END IF;
  _position.version := _position.version + 1;
  _position.moved_at := _now;
  WITH replaced AS (
    DELETE FROM queue_positions q
     WHERE q.log_id = _position.log_id AND q.partition = _position.partition AND q.group_id = _position.group_id
       AND q.version = _position.version - 1
  )
  INSERT INTO queue_positions VALUES (_position.*);
END
$$;
