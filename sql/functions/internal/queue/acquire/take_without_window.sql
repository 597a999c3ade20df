-- take_without_window: the general case of take(), which also opens a window for the following calls if there is a backlog.
--
-- Arguments: _topic  its name; _is_concurrent  as in take(); _taken  the jobs that the call has from a window, which count
--            against _max_count; the others as in acquire_across_partitions().
-- Errors:    as acquire_across_partitions().
-- Tables:    as acquire_across_partitions() and queued_jobs().
CREATE OR REPLACE FUNCTION pgcursus_internal.take_without_window(
  _group_id bigint, _topic text, _partitions pgcursus_internal.partition_work[], _holder text, _max_count int, _max_bytes bigint,
  _lease_ms bigint, _policy pgcursus_internal.queue_settings, _is_concurrent boolean, _taken int)
RETURNS SETOF pgcursus.queued_record
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_window_batch CONSTANT int := 64;  -- larger deliveries are cheaper as one row
  _run              record;
  _count            bigint;
BEGIN
  _policy.is_concurrent := _is_concurrent;
  _policy.has_row_per_job := _is_concurrent OR _max_count <= _max_window_batch;
  _policy.window_batch := CASE WHEN _policy.uses_windows AND _max_count <= _max_window_batch THEN _max_count END;
  FOR _run IN
    SELECT t.*
      FROM acquire_across_partitions(_group_id, _partitions, _holder, _max_count - _taken,
                                     _max_bytes - CASE WHEN _taken > 0 THEN 1048576 ELSE 0 END, _lease_ms, false,
                                     CASE WHEN _taken > 0 THEN 0 ELSE 500 END, _policy, _taken) t
     WHERE t.partition IS NOT NULL
  LOOP
    RETURN QUERY
    SELECT _topic, _run.partition, j.record_offset, j.key, j.payload, j.created_at, j.event_type, j.metadata, j.headers,
           _run.delivery_count, format_receipt(_group_id, _run.log_id, _run.partition, j.record_offset, _holder), j.id,
           _policy.max_attempts
      FROM queued_jobs(_group_id, _run.log_id, _run.partition, _run.offsets, _run.is_redriven) j
     WHERE (j.headers ? 'pgcursus-undecoded-headers') IS NOT TRUE;
    GET DIAGNOSTICS _count = ROW_COUNT;
    IF _count < count_offsets(_run.offsets) THEN
      PERFORM acknowledge_records(_group_id, _run.log_id, _run.partition, _holder, ARRAY[j.record_offset], ARRAY[j.record_offset],
                                  '{reject}', NULL, 'the job has too many headers to be decoded')
         FROM queued_jobs(_group_id, _run.log_id, _run.partition, _run.offsets, _run.is_redriven) j
        WHERE j.headers ? 'pgcursus-undecoded-headers';
    END IF;
  END LOOP;
END
$$;
