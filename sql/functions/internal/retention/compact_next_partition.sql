-- compact_next_partition: gives the next partition in compaction_queue one turn, and removes it if it has finished.
--
-- Arguments: _pass  the position in the queue; _dirty_ratio, _segment_bytes, _roll_ms  as compact_logs().
-- Returns:   log_id, partition  NULL at the end of the queue; done, records, bytes  as compact_partition().
-- Errors:    none.
-- Tables:    compaction_queue (written), topic_definitions (read), and as compact_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.compact_next_partition(
  _pass pgcursus_internal.housekeeping_progress, _dirty_ratio double precision, _segment_bytes bigint, _roll_ms bigint,
  OUT log_id bigint, OUT partition int, OUT done bigint, OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _entry compaction_queue;
  _topic topic_definitions;
  _step  record;
BEGIN
  SELECT q.* INTO _entry
    FROM compaction_queue q
   WHERE (q.log_id, q.partition) >= (_pass.log_id, _pass.partition)
   ORDER BY q.log_id, q.partition
   LIMIT 1;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  log_id := _entry.log_id;
  partition := _entry.partition;
  SELECT t.* INTO _topic FROM topic_definitions t WHERE t.log_id = _entry.log_id AND t.cleanup_policy LIKE '%compact';
  IF FOUND THEN
    _step := compact_partition(_topic, partition, _dirty_ratio, _segment_bytes, _roll_ms, _entry.end_offset);
  ELSE  -- the topic was deleted, or its policy has changed
    SELECT true AS is_finished, 0::bigint AS done, 0::bigint AS records, 0::bigint AS bytes INTO _step;
  END IF;
  done := _step.done;
  records := _step.records;
  bytes := _step.bytes;
  IF _step.is_finished THEN
    DELETE FROM compaction_queue q WHERE q.log_id = _entry.log_id AND q.partition = _entry.partition;
  END IF;
END
$$;
