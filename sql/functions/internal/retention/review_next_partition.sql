-- review_next_partition: gives the next partition of a compacted topic one turn, and queues it if it needs more.
--
-- Arguments: _pass  the position in the review; _dirty_ratio, _segment_bytes, _roll_ms  as compact_logs().
-- Returns:   log_id, partition  NULL at the end of the review; done, records, bytes  as compact_partition().
-- Errors:    none.
-- Tables:    compaction_queue (written), topic_definitions (read), and as compact_partition() and compaction_backlog().
CREATE OR REPLACE FUNCTION pgcursus_internal.review_next_partition(
  _pass pgcursus_internal.housekeeping_progress, _dirty_ratio double precision, _segment_bytes bigint, _roll_ms bigint,
  OUT log_id bigint, OUT partition int, OUT done bigint, OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _topic topic_definitions;
  _step  record;
BEGIN
  SELECT t.* INTO _topic
    FROM topic_definitions t
   WHERE (t.log_id, t.partition_count) > (_pass.log_id, _pass.partition) AND t.cleanup_policy LIKE '%compact'
   ORDER BY t.log_id
   LIMIT 1;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  log_id := _topic.log_id;
  partition := CASE WHEN log_id = _pass.log_id THEN _pass.partition ELSE 0 END;
  _step := compact_partition(_topic, partition, _dirty_ratio, _segment_bytes, _roll_ms);
  done := _step.done;
  records := _step.records;
  bytes := _step.bytes;
  IF NOT _step.is_finished THEN
    INSERT INTO compaction_queue
    SELECT log_id, partition, partition_end(log_id, partition), b.bytes
      FROM compaction_backlog(_topic, partition, _dirty_ratio, _segment_bytes, _roll_ms) b
        ON CONFLICT ON CONSTRAINT compaction_queue_pkey DO UPDATE SET backlog_bytes = excluded.backlog_bytes;
  END IF;
END
$$;
