-- first_queue_position: returns a position at an offset, for a queue that has no deliveries in the partition.
--
-- Its versions begin with the time, so that a lookup does not pass the dead rows of a position that was deleted.
CREATE OR REPLACE FUNCTION pgcursus_internal.first_queue_position(_group_id bigint, _log_id bigint, _partition int, _offset bigint)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _position queue_positions;
BEGIN
  _position.log_id := _log_id;
  _position.partition := _partition;
  _position.group_id := _group_id;
  _position.version := (extract(epoch FROM statement_timestamp()) * 1000000)::bigint;
  _position.next_offset := _offset;
  _position.skipped := int8multirange(int8range(0, _offset));
  _position.next_expiry := 'infinity';
  _position.rows_from := _offset;
  _position.widest_row := 1;
  _position.leased_offsets := '{}';
  _position.prefetched_offsets := '{}';
  _position.returned_offsets := '{}';
  _position.backoff_ends := '{}';
  _position.tighten_after := 16;
  _position.tighten_at := '-infinity';
  _position.prefetched_count := 0;
  _position.is_keyed := false;
  _position.key_floors := '{}';
  RETURN _position;
END
$$;
