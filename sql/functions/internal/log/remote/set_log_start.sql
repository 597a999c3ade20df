-- set_log_start: raises a partition's start offsets, and retires the objects that it no longer needs. It is the only
-- function that writes those offsets.
--
-- Arguments: _log_id, _partition  whose row in partition_states the caller has locked;
--            _start  the log start offset; NULL: unchanged; _local_start  the local one, at least _start;
--            _retires_all  also retire the objects whose records are still local. The offsets must then be equal.
-- Returns:   nothing.
-- Errors:    check_violation if records between the two offsets have not been uploaded.
-- Tables:    partition_states, remote_objects (written).
--
-- end_offset and end_position are raised too, so that they survive the deletion of the rows.
CREATE OR REPLACE FUNCTION pgcursus_internal.set_log_start(
  _log_id bigint, _partition int, _start bigint, _local_start bigint, _retires_all boolean DEFAULT false)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _state partition_states;
BEGIN
  SELECT p.* INTO STRICT _state FROM partition_states p WHERE p.log_id = _log_id AND p.partition = _partition;
  _start := coalesce(_start, _state.log_start_offset);
  IF _state.remote_end_offset IS NOT NULL THEN
    WITH retired AS (
      UPDATE remote_objects o SET (state, retired_at, blocks) = ('retired', clock_timestamp(), NULL)
       WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored'
         AND o.end_offset > _state.log_start_offset
         AND o.end_offset <= CASE WHEN _retires_all THEN _state.remote_end_offset ELSE _start END
      RETURNING o.size, o.byte_count)
    SELECT _state.remote_bytes - coalesce(sum(r.size), 0)::bigint,
           _state.offloaded_bytes - coalesce(sum(r.byte_count), 0)::bigint
           + (SELECT coalesce(sum(o.byte_count), 0)::bigint
                FROM remote_objects o
               WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored'
                 AND o.end_offset > _state.earliest_offset AND o.end_offset <= _local_start)
      INTO _state.remote_bytes, _state.offloaded_bytes
      FROM retired r;
  END IF;
  UPDATE partition_states p
     SET earliest_offset = _local_start,
         end_offset = greatest(p.end_offset, _local_start),
         end_position = (SELECT t.end_position FROM partition_tail(_log_id, _partition) t),
         remote_start_offset = nullif(_start, _local_start),
         remote_end_offset = CASE WHEN p.remote_end_offset > _start AND NOT _retires_all THEN p.remote_end_offset END,
         remote_bytes = _state.remote_bytes,
         offloaded_bytes = CASE WHEN _start < _local_start THEN _state.offloaded_bytes ELSE 0 END
   WHERE p.log_id = _log_id AND p.partition = _partition;
  PERFORM notify_trimmed(_log_id, _partition, _local_start);
END
$$;
