-- retire_objects: advances the log start offset past the offloaded objects that exceed the topic's retention limits.
--
-- Arguments: _topic; _cleaner  from lock_cleaner_state(); _hours, _bytes  as retention_rules().
-- Returns:   true if no offloaded record is left, so that the limits apply to the local segments next.
-- Errors:    none.
-- Tables:    partition_states, remote_objects (read), and as set_log_start().
--
-- A topic that is no longer tiered loses all its objects (KIP-950). A record that is in both tiers counts once.
CREATE OR REPLACE FUNCTION pgcursus_internal.retire_objects(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _hours bigint, _bytes bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _state  partition_states;
  _size   bigint;
  _start  bigint;
  _object record;
BEGIN
  SELECT p.* INTO _state FROM partition_states p WHERE p.log_id = _cleaner.log_id AND p.partition = _cleaner.partition;
  IF _state.remote_end_offset IS NOT NULL AND NOT _topic.is_tiered THEN
    PERFORM set_log_start(_state.log_id, _state.partition, _state.earliest_offset, _state.earliest_offset, _retires_all => true);
    RETURN true;
  ELSIF _state.remote_start_offset IS NULL THEN
    RETURN true;
  END IF;
  _size := _state.offloaded_bytes + _cleaner.closed_bytes + _cleaner.active_bytes;
  FOR _object IN
    SELECT o.end_offset, o.byte_count, o.segment_time, r.*
      FROM remote_objects o, retention_rules(_topic, _hours, _bytes) r
     WHERE o.log_id = _state.log_id AND o.partition = _state.partition AND o.state = 'stored'
       AND o.end_offset > _state.remote_start_offset AND o.end_offset <= _state.earliest_offset
     ORDER BY o.end_offset
     LIMIT 1000
  LOOP
    _size := _size - _object.byte_count;
    EXIT WHEN (_object.segment_time + _object.period < clock_timestamp() OR _size >= _object.size_limit) IS NOT TRUE;
    _start := _object.end_offset;
  END LOOP;
  IF _start IS NOT NULL THEN
    PERFORM set_log_start(_state.log_id, _state.partition, _start, _state.earliest_offset);
  END IF;
  RETURN _start IS NOT DISTINCT FROM _state.earliest_offset;
END
$$;
