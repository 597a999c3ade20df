-- retain_partition: one step of a partition's time and size retention.
--
-- Arguments: _topic, _partition; the rest as retain_logs().
-- Returns:   is_finished  true if no work is left for now, or another session has locked the partition;
--            done  the number of rows deleted; records, bytes  the amounts that they held.
-- Errors:    none.
-- Tables:    partition_states, record_batches, cleaner_states, log_segments (read, written), and as the
--            functions it calls.
CREATE OR REPLACE FUNCTION pgcursus_internal.retain_partition(
  _topic pgcursus_internal.topic_definitions, _partition int, _hours bigint, _bytes bigint,
  _segment_bytes bigint, _roll_ms bigint,
  OUT is_finished boolean, OUT done bigint, OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _cleaner     cleaner_states;
  _earliest    bigint;
  _is_measured boolean;
  _step        record;
BEGIN
  is_finished := true;
  done := 0;
  records := 0;
  bytes := 0;
  _step := lock_cleaner_state(_topic.log_id, _partition);
  _cleaner := _step.cleaner;
  _earliest := _step.earliest;
  IF _cleaner.log_id IS NULL THEN
    RETURN;
  END IF;

  _step := measure_segments(_topic, _cleaner, _segment_bytes, _roll_ms);
  _cleaner := _step.cleaner;
  is_finished := _step.is_complete;
  _is_measured := _step.is_complete;
  IF retire_objects(_topic, _cleaner, _hours, _bytes) THEN
    _step := retire_segments(_topic, _cleaner, _earliest, _hours, _bytes, _is_measured);
    _cleaner := _step.cleaner;
    _earliest := _step.earliest;
    is_finished := is_finished AND NOT _step.more;
  ELSE
    PERFORM end_queue_holds(_topic.log_id, _partition, 'retention');
  END IF;
  IF _topic.is_tiered THEN
    _cleaner := schedule_transfer(_topic, _cleaner, _is_measured);
  END IF;
  IF _cleaner.removed_offset < _earliest THEN
    _step := remove_retired_batches(_cleaner, _earliest);
    _cleaner := _step.cleaner;
    done := _step.done;
    records := _step.records;
    bytes := _step.bytes;
    is_finished := is_finished AND NOT _step.more;
  END IF;
  IF _cleaner.pass_end IS NULL OR _topic.cleanup_policy NOT LIKE '%compact' THEN  -- no compaction pass is waiting
    PERFORM end_queue_holds(_topic.log_id, _partition, 'compaction');
  END IF;
  PERFORM store_cleaner_state(_cleaner);
END
$$;
