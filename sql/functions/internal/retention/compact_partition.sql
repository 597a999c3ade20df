-- compact_partition: one step of a partition's compaction.
--
-- Arguments: _topic, _partition; _dirty_ratio, _segment_bytes, _roll_ms  as compact_logs();
--            _index_end  segments that begin at or after this offset are not indexed yet, so that a partition reaches its
--              pass even if records arrive faster than they are indexed; NULL: no limit.
-- Returns:   is_finished  true if no work is left for now, or another session has locked the partition;
--            done  the number of rows rewritten or deleted; records, bytes  the amounts removed.
-- Errors:    none.
-- Tables:    partition_states, record_batches, cleaner_states (read, written), transaction_partitions (read), and as
--            the functions it calls.
--
-- The phases are: roll segments, index their keys, and run a pass if enough can be removed. Rows below the log start
-- offset are left to retention. Indexing stops at the last stable offset, and at the high watermark: a failover may
-- lose later records after consumers have skipped the ones that they replaced. Both indexing and the pass stop at
-- segments younger than min.compaction.lag.ms, since the lag may have been raised after indexing. The pass pauses
-- at a segment with a queue's unsettled job.
CREATE OR REPLACE FUNCTION pgcursus_internal.compact_partition(
  _topic pgcursus_internal.topic_definitions, _partition int, _dirty_ratio double precision, _segment_bytes bigint, _roll_ms bigint,
  _index_end bigint DEFAULT NULL, OUT is_finished boolean, OUT done bigint, OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _log_id           CONSTANT bigint := _topic.log_id;
  _cleaner          cleaner_states;
  _now              CONSTANT timestamptz := clock_timestamp();
  _delete_retention CONSTANT interval := bounded_interval(coalesce(_topic.delete_retention_ms, topic_config_default('delete.retention.ms')));
  _stable           bigint;
  _earliest         bigint;
  _step             record;
  _end              bigint;
  _hold             record;
BEGIN
  is_finished := true;
  done := 0;
  records := 0;
  bytes := 0;
  -- Check without a lock first, because most partitions have nothing to do.
  PERFORM
     FROM (SELECT b.last_offset
             FROM record_batches b
            WHERE b.log_id = _log_id AND b.partition = _partition
            ORDER BY b.base_offset DESC
            LIMIT 1) l
     LEFT JOIN cleaner_states u ON u.log_id = _log_id AND u.partition = _partition
    WHERE u.log_id IS NULL
       OR l.last_offset >= u.measured_offset
       OR roll_time(_topic, _partition, u.active_base, u.active_since, _roll_ms) <= _now
       OR u.indexed_offset IS DISTINCT FROM u.active_base
       OR u.pass_end IS NOT NULL
       OR is_worth_compacting(_topic, u, _dirty_ratio);
  IF NOT FOUND THEN
    RETURN;
  END IF;
  _step := lock_cleaner_state(_log_id, _partition);
  _cleaner := _step.cleaner;
  _earliest := _step.earliest;
  IF _cleaner.log_id IS NULL OR _cleaner.removed_offset < _earliest THEN
    RETURN;
  END IF;

  _step := measure_segments(_topic, _cleaner, _segment_bytes, _roll_ms);
  _cleaner := _step.cleaner;
  is_finished := _step.is_complete;
  _cleaner.indexed_offset := coalesce(_cleaner.indexed_offset, _earliest);
  IF _cleaner.pass_end IS NULL THEN
    _stable := least(cleanable_end(_log_id, _partition), _cleaner.active_base);
    IF _index_end <= _cleaner.indexed_offset THEN
      _stable := least(_stable, coalesce((segment_at(_log_id, _partition, _index_end - 1)).end_offset, _index_end));
    END IF;
    IF (CASE WHEN _cleaner.indexed_offset < _stable THEN is_cleanable(_topic, _partition, _cleaner.indexed_offset) END) THEN
      _cleaner := index_latest(_cleaner, _stable);
      _cleaner.deleted_since := least(_cleaner.deleted_since, _cleaner.last_deleted_at);
      _cleaner.last_deleted_at := NULL;
      is_finished := false;
    ELSIF _earliest < _cleaner.indexed_offset AND is_worth_compacting(_topic, _cleaner, _dirty_ratio) THEN
      _cleaner.pass_offset := _earliest;
      _cleaner.pass_end := _cleaner.indexed_offset;
    END IF;
  END IF;
  IF _cleaner.pass_end IS NULL THEN
    NULL;
  ELSIF NOT is_cleanable(_topic, _partition, _cleaner.pass_offset) THEN
    _cleaner.pass_offset := NULL;
    _cleaner.pass_end := NULL;
    _cleaner.pass_deleted_since := NULL;
  ELSE
    _end := least((segment_at(_log_id, _partition, _cleaner.pass_offset)).end_offset, _cleaner.pass_end);
    _hold := hold_for_queues(_log_id, _partition, 'compaction', _end, _end < _cleaner.pass_end);
    IF _hold.settled_end < _end THEN
      is_finished := NOT _hold.more;
      PERFORM store_cleaner_state(_cleaner);
      RETURN;
    END IF;
    _step := compact_batches(_cleaner, _now - _delete_retention);
    _cleaner := _step.cleaner;
    done := _step.done;
    records := _step.records;
    bytes := _step.bytes;
    -- Finish after one pass, so that records it could not remove do not trigger another at once.
    is_finished := _cleaner.pass_end IS NULL;
  END IF;
  PERFORM store_cleaner_state(_cleaner);
END
$$;
