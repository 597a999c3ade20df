-- trim_partition: advances a partition's log start offset on request (Kafka's DeleteRecords).
--
-- Arguments: _log_id, _partition; _offset  the first offset to keep; -1: the log end offset.
-- Returns:   earliest_offset  the new log start offset, which on a full disk may be the start of the row that contains
--              _offset; NULL if the partition does not exist;
--            is_beyond  _offset is beyond the log end offset, and nothing was changed.
-- Errors:    none.
-- Tables:    partition_states (locked), topic_definitions, transaction_partitions (read), and as trim_local_records() and
--            set_log_start().
--
-- It never passes the last stable offset, because ending a transaction relies on its records.
--
-- Unlike retention, it also deletes unsettled jobs, because administrators use it to erase data and to free space. It
-- counts them in a warning and in the audit log.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_partition(
  _log_id bigint, _partition int, _offset bigint, OUT earliest_offset bigint, OUT is_beyond boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _local bigint;
  _end   bigint;
  _to    bigint;
  _jobs  jsonb;
BEGIN
  SELECT p.log_start_offset, p.earliest_offset INTO earliest_offset, _local
    FROM partition_states p
    JOIN topic_definitions t USING (log_id)
   WHERE p.log_id = _log_id AND p.partition = _partition
     FOR NO KEY UPDATE OF p;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  _end := partition_end(_log_id, _partition);
  is_beyond := _offset > _end;
  _to := least(CASE WHEN _offset < 0 THEN _end ELSE _offset END,
               (SELECT x.first_offset FROM first_unstable_offset(_log_id, _partition) x));
  IF is_beyond OR _to <= earliest_offset THEN
    RETURN;
  END IF;

  IF _to > _local THEN
    _jobs := count_unsettled_jobs(_log_id, _partition, _to);
    _to := trim_local_records(_log_id, _partition, _local, _to);
  ELSE
    PERFORM set_log_start(_log_id, _partition, _to, _local);
  END IF;
  earliest_offset := _to;
  IF _jobs IS NOT NULL THEN
    RAISE WARNING 'deleting the records of partition % of topic "%" before offset % removes unsettled jobs: %',
      _partition, topic_of_log(_log_id), _to, _jobs;
  END IF;
  PERFORM schedule_retention(_log_id, _partition);
  PERFORM audit('delete_records', 'topic', t.name,
                jsonb_strip_nulls(jsonb_build_object('partition', _partition, 'before_offset', _to, 'unsettled_jobs', _jobs)))
     FROM topic_definitions t WHERE t.log_id = _log_id;
END
$$;
