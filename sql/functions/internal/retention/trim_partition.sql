-- trim_partition: advances a partition's log start offset on request (Kafka's DeleteRecords).
--
-- Arguments: _log_id, _partition; _offset  the first offset to keep; -1: the log end offset.
-- Returns:   earliest_offset  the new log start offset, which on a full disk may be the start of the row that contains
--              _offset; NULL if the partition does not exist;
--            is_beyond  _offset is beyond the log end offset, and nothing was changed.
-- Errors:    none.
-- Tables:    partition_states (locked), topic_definitions, transaction_partitions (read), log_segments, record_batches
--            (written), and as advance_log_start() and the functions it calls.
--
-- It never passes the last stable offset, because ending a transaction relies on its records. A split segment's size is
-- prorated by offsets, which is accurate enough for scheduling retention and compaction.
--
-- Unlike retention, it also deletes unsettled jobs, because administrators use it to erase data and to free space. It
-- counts them in a warning and in the audit log.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_partition(
  _log_id bigint, _partition int, _offset bigint, OUT earliest_offset bigint, OUT is_beyond boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _end     bigint;
  _to      bigint;
  _cleaner cleaner_states;
  _segment log_segments;
  _batch   record;
  _share   numeric;
  _jobs    jsonb;
BEGIN
  SELECT p.earliest_offset INTO earliest_offset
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

  _jobs := count_unsettled_jobs(_log_id, _partition, _to);
  _cleaner := (lock_cleaner_state(_log_id, _partition)).cleaner;
  SELECT b.base_offset, b.last_offset INTO _batch
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset < _to
   ORDER BY b.base_offset DESC
   LIMIT 1;
  IF _batch.last_offset >= _to THEN
    DECLARE
      _uncut CONSTANT cleaner_states := _cleaner;
    BEGIN
      _cleaner := unindex_latest(_cleaner, _batch.base_offset, _to);
      PERFORM unindex_events(_log_id, _partition, _batch.base_offset, _to);
      PERFORM save_producer_states(_log_id, _partition, ARRAY[_batch.base_offset]);
      PERFORM cut_batch(_log_id, _partition, _batch.base_offset, _to);
    EXCEPTION WHEN disk_full THEN
      -- Cutting rewrites the row. Deleting the rows before it needs no space, and may free some.
      IF _batch.base_offset <= earliest_offset THEN
        RAISE;
      END IF;
      _cleaner := _uncut;
      _to := _batch.base_offset;
    END;
  END IF;

  FOR _segment IN
    SELECT s.*
      FROM log_segments s
     WHERE s.log_id = _log_id AND s.partition = _partition
       AND s.base_offset >= trim_partition.earliest_offset AND s.base_offset < _to
  LOOP
    _share := least(1, (_to - _segment.base_offset)::numeric / (_segment.end_offset - _segment.base_offset));
    _cleaner.closed_bytes := _cleaner.closed_bytes - (_share * _segment.byte_count)::bigint;
    _cleaner.keyed_bytes := _cleaner.keyed_bytes - (_share * _segment.keyed_bytes)::bigint;
    DELETE FROM log_segments s
     WHERE s.log_id = _log_id AND s.partition = _partition AND s.base_offset = _segment.base_offset;
    IF _segment.end_offset > _to THEN
      _segment.base_offset := _to;
      _segment.byte_count := _segment.byte_count - (_share * _segment.byte_count)::bigint;
      _segment.keyed_bytes := _segment.keyed_bytes - (_share * _segment.keyed_bytes)::bigint;
      INSERT INTO log_segments VALUES (_segment.*);
    END IF;
  END LOOP;
  IF _cleaner.measured_offset <= _to THEN
    _cleaner.active_base := _to;
    _cleaner.measured_offset := _to;
    _cleaner.active_bytes := 0;
    _cleaner.active_since := NULL;
  ELSIF _cleaner.active_base < _to THEN
    _cleaner.active_bytes := (_cleaner.active_bytes * (_cleaner.measured_offset - _to)::numeric
                              / (_cleaner.measured_offset - _cleaner.active_base))::bigint;
    _cleaner.active_base := _to;
  END IF;
  earliest_offset := _to;
  IF _jobs IS NOT NULL THEN
    RAISE WARNING 'deleting the records of partition % of topic "%" before offset % removes unsettled jobs: %',
      _partition, topic_of_log(_log_id), _to, _jobs;
  END IF;
  PERFORM store_cleaner_state(advance_log_start(_cleaner, _to));
  PERFORM schedule_retention(_log_id, _partition);
  PERFORM audit('delete_records', 'topic', t.name,
                jsonb_strip_nulls(jsonb_build_object('partition', _partition, 'before_offset', _to, 'unsettled_jobs', _jobs)))
     FROM topic_definitions t WHERE t.log_id = _log_id;
END
$$;
