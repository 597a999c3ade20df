-- take_without_window: the general case of take(), which also opens a window for the following calls if there is a backlog.
--
-- Arguments: _caller, _group; _name  the topic; _lease_ms  NULL: the queue's lease; _is_concurrent  as in take();
--            _taken  the jobs that the call has from a window, which count against _max_count; the others as in
--            acquire_across_partitions().
-- Errors:    as take().
-- Tables:    as lock_queue(), acquire_across_partitions() and open_window().
CREATE OR REPLACE FUNCTION pgcursus_internal.take_without_window(
  _caller pgcursus_internal.sql_caller, _group text, _name text, _holder text, _max_count int,
  _lease_ms bigint, _max_bytes bigint, _is_concurrent boolean, _taken int)
RETURNS SETOF pgcursus.queued_record
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _max_window_batch CONSTANT int := 64;  -- larger deliveries are cheaper as one row
  _topic            CONSTANT topic_definitions := worker_topic(_caller, _group, _name);
  _group_id         bigint;
  _policy           queue_settings;
  _loss             text;
  _run              record;
  _count            bigint;
BEGIN
  IF _topic.is_packed THEN
    PERFORM fail_packed_queue(_topic.name);
  END IF;
  _group_id := lock_queue(_group, ARRAY[_topic.name], _caller);
  IF _group_id IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('group "%s" is not a work queue', _group),
      HINT = 'It is a consumer group. Use consume(), or choose another group name.';
  END IF;
  _loss := lost_queue_position(_group, ARRAY[_topic.log_id]);
  IF _loss IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', MESSAGE = _loss,
      HINT = 'Choose where it continues with reset_offset(), or call configure_queue() with the topic.';
  END IF;

  SELECT p.* INTO _policy FROM queue_policy(_group) p;
  _policy.is_concurrent := _is_concurrent;
  _policy.has_row_per_job := _is_concurrent OR _max_count <= _max_window_batch;
  FOR _run IN
    SELECT t.*
      FROM acquire_across_partitions(_group_id, array_fill(_topic.log_id, ARRAY[_topic.partition_count]),
                                     ARRAY(SELECT generate_series(0, _topic.partition_count - 1)), _holder, _max_count - _taken,
                                     _max_bytes - CASE WHEN _taken > 0 THEN 1048576 ELSE 0 END, coalesce(_lease_ms, _policy.lease_ms),
                                     false, CASE WHEN _taken > 0 THEN 0 ELSE 500 END, _policy, _taken) t
     WHERE t.partition IS NOT NULL
  LOOP
    RETURN QUERY
    SELECT _topic.name, _run.partition, j.record_offset, j.key, j.payload, j.created_at, j.event_type, j.metadata, j.headers,
           _run.delivery_count, format_receipt(_group_id, _topic.log_id, _run.partition, j.record_offset, _holder), j.id,
           _policy.max_attempts
      FROM queued_jobs(_group_id, _topic.log_id, _run.partition, _run.offsets, _run.is_redriven) j
     WHERE (j.headers ? 'pgcursus-undecoded-headers') IS NOT TRUE;
    GET DIAGNOSTICS _count = ROW_COUNT;
    IF _count < count_offsets(_run.offsets) THEN
      PERFORM acknowledge_records(_group_id, _topic.log_id, _run.partition, _holder, ARRAY[j.record_offset], ARRAY[j.record_offset],
                                  '{reject}', NULL, 'the job has too many headers to be decoded')
         FROM queued_jobs(_group_id, _topic.log_id, _run.partition, _run.offsets, _run.is_redriven) j
        WHERE j.headers ? 'pgcursus-undecoded-headers';
    END IF;
  END LOOP;
  IF FOUND AND _max_count <= _max_window_batch AND _policy.uses_windows THEN
    PERFORM open_window(_group_id, _topic, _run.partition, _max_count);
  END IF;
END
$$;
