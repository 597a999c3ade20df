-- start_queue_partition: returns the position with which a queue begins in a partition.
--
-- Arguments: as acquire_records().
-- Returns:   NULL if the queue or the topic has just been deleted. Otherwise the caller must store it.
-- Tables:    group_definitions, topic_definitions (read), and as partition_tail() and apply_queue_changes().
CREATE OR REPLACE FUNCTION pgcursus_internal.start_queue_partition(
  _group_id bigint, _log_id bigint, _partition int, _from_end boolean, _policy pgcursus_internal.queue_settings)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _log    record;
  _offset bigint;
BEGIN
  SELECT g.name AS queue, t.name AS topic, e.log_start_offset, e.earliest_offset,
         CASE WHEN _policy.reads_uncommitted THEN e.high_watermark ELSE e.committed_limit END AS end_offset
    INTO _log
    FROM group_definitions g, topic_definitions t, partition_tail(_log_id, _partition) e
   WHERE g.group_id = _group_id AND g.registered AND t.log_id = _log_id AND t.name = ANY (g.topics);
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  _from_end := coalesce(_policy.from_end, _from_end);
  _offset := CASE
    WHEN _policy.from_age IS NOT NULL THEN least(_log.end_offset, offset_at_timestamp(
      _log_id, _partition, (extract(epoch FROM clock_timestamp()) - extract(epoch FROM _policy.from_age)) * 1000))
    WHEN _from_end THEN _log.end_offset
    ELSE _log.earliest_offset END;
  IF _log.log_start_offset < _log.earliest_offset AND _offset <= _log.earliest_offset AND NOT _from_end THEN
    RAISE WARNING 'queue "%" skips offsets % to % of partition % of topic "%", which are only in remote storage',
      _log.queue, _log.log_start_offset, _log.earliest_offset - 1, _partition, _log.topic
      USING HINT = 'Jobs are kept in PostgreSQL for the queues in the topic config "pgcursus.declared.queues".';
  END IF;
  RETURN apply_queue_changes(first_queue_position(_group_id, _log_id, _partition, _offset), false);  -- for redriven jobs
END
$$;
