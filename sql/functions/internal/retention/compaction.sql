-- Compaction: choosing the partitions to compact, and the next step in each.
--
-- Problem
--   A compacted topic keeps the newest record of each key. Compacting a large partition takes far longer than one
--   housekeeping step may run. Finishing one partition before starting the next fails when records arrive faster than
--   they are compacted, because the other partitions then never get a turn.
--
-- Design
--   compact_logs() is the housekeeping step, and alternates between two activities. In a review,
--   review_next_partition() gives every partition one turn, and adds those with unfinished work to compaction_queue.
--   Between reviews, compact_next_partition() gives the queued partitions one turn each. compact_now() serves a manual
--   request, for which it rolls the active segments and ignores the dirty ratio.
--
--   A turn is one call of compact_partition(). It measures the segments and indexes the keys of the closed ones. When
--   is_worth_compacting() finds enough to remove, it runs a pass over the indexed range. retention/compaction_pass.sql
--   does the indexing and the rewriting, one chunk per call.
--
-- Invariants
--   * compact_partition() indexes only closed segments, and nothing beyond cleanable_end(). A record that a failover
--     can lose therefore never supersedes another one.
--   * A pass ends at the offset that was indexed when it began, and nothing is indexed while a pass is in progress
--     (pass_end in compact_partition()).
--   * Neither indexing nor a pass enters a segment that is younger than min.compaction.lag.ms (is_cleanable()), and a
--     pass enters no segment that hold_for_queues() holds back.
--   * compact_logs() and compact_now() do nothing while a required synchronous standby is missing.

-- compact_logs: a housekeeping step that compacts the topics whose cleanup policy includes compact.
--
-- Arguments: _dirty_ratio  the fraction of removable bytes in a partition's closed segments that triggers a pass;
--            _segment_bytes, _roll_ms  when a segment rolls. Topic configs override all three;
--            _review_ms  the interval between reviews while there is unfinished work.
-- Returns:   done  the number of rows rewritten or deleted; more  whether work remains;
--            records, bytes  the amounts removed; is_behind  the backlog is large, so the next step should follow at once.
-- Errors:    none.
-- Tables:    housekeeping_progress (written), compaction_queue (read), and as review_next_partition() and
--            compact_next_partition().
--
-- A review visits every partition, and adds those with unfinished work to compaction_queue. These then take turns of one
-- chunk each, so a busy partition delays the others only by its share.
--
-- It does nothing while a synchronous standby is unavailable, or the disk reserve is released.
-- Time limit and locking are as in retain_logs().
CREATE OR REPLACE FUNCTION pgcursus_internal.compact_logs(
  _dirty_ratio double precision, _segment_bytes bigint, _roll_ms bigint, _review_ms bigint DEFAULT 300000,
  OUT done bigint, OUT more boolean, OUT records bigint, OUT bytes bigint, OUT is_behind boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _large_backlog CONSTANT int := 8 * 1024 * 1024;  -- bytes: a few seconds of work
  _now           CONSTANT pg_catalog.timestamptz := clock_timestamp();
  _review_at     CONSTANT pg_catalog.timestamptz := _now + bounded_interval(_review_ms);
  _pass          pgcursus_internal.housekeeping_progress;
  _step          pg_catalog.record;
BEGIN
  done := 0;
  records := 0;
  bytes := 0;
  more := false;
  is_behind := false;
  SELECT p.* INTO _pass FROM housekeeping_progress p WHERE p.task = 'compaction' FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  PERFORM set_config('synchronous_commit', 'off', true);
  PERFORM check_standbys();
  IF current_setting('pgcursus.standby_is_missing', true) = 'on' OR is_reserve_released() THEN
    RETURN;
  END IF;
  more := true;
  is_behind := (SELECT coalesce(sum(q.backlog_bytes), 0) FROM compaction_queue q) >= _large_backlog;
  LOOP
    IF _pass.due_at = '-infinity' THEN
      _step := review_next_partition(_pass, _dirty_ratio, _segment_bytes, _roll_ms);
    ELSE
      _step := compact_next_partition(_pass, _dirty_ratio, _segment_bytes, _roll_ms);
    END IF;
    IF _step.log_id IS NOT NULL THEN
      done := done + _step.done;
      records := records + _step.records;
      bytes := bytes + _step.bytes;
      _pass.log_id := _step.log_id;
      _pass.partition := _step.partition + 1;
    ELSE  -- each partition has had its turn
      _pass.log_id := 0;
      _pass.partition := 0;
      IF NOT EXISTS (SELECT FROM compaction_queue) THEN
        -- More records may have arrived during a large backlog, so a review follows at once.
        _pass.due_at := '-infinity'::timestamptz;
        more := is_behind;
        EXIT;
      ELSIF _pass.due_at = '-infinity' THEN
        _pass.due_at := _review_at;
      ELSIF _pass.due_at NOT BETWEEN _now AND _review_at THEN  -- later if the clock was set back
        _pass.due_at := '-infinity'::timestamptz;
      END IF;
    END IF;
    EXIT WHEN clock_timestamp() > _now + step_duration();
  END LOOP;
  PERFORM store_pass(_pass, more);
END
$$;

-- compact_now: one step of a manually requested compaction of all compacted topics.
--
-- Arguments: _log_id, _partition  where the previous step stopped; initially 0, 0;
--            _age_ms  the age of the request; _segment_bytes, _roll_ms  as compact_logs().
-- Returns:   next_log_id, next_partition  where the next step starts;
--            more  whether another step is needed; NULL, with nothing done, while a synchronous standby is unavailable;
--            records, bytes  the amounts removed; segments  the number of segments in the finished partitions.
-- Errors:    disk_full while the disk reserve is released.
-- Tables:    topic_definitions, log_segments (read), and as compact_partition().
--
-- It rolls the active segment first and ignores the dirty ratio, but honours min.compaction.lag.ms and
-- delete.retention.ms. Unlike compact_logs(), it retries a locked partition in the next step.
CREATE OR REPLACE FUNCTION pgcursus_internal.compact_now(
  _log_id bigint, _partition int, _age_ms bigint, _segment_bytes bigint, _roll_ms bigint,
  OUT next_log_id bigint, OUT next_partition int, OUT more boolean, OUT records bigint, OUT bytes bigint,
  OUT segments bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _deadline     pg_catalog.timestamptz;
  _requested_at pg_catalog.timestamptz := clock_timestamp() - _age_ms * interval '1 millisecond';
  _topic        pgcursus_internal.topic_definitions;
  _cleaner      pgcursus_internal.cleaner_states;
  _step         pg_catalog.record;
BEGIN
  next_log_id := _log_id;
  next_partition := _partition;
  records := 0;
  bytes := 0;
  segments := 0;
  PERFORM check_standbys();
  IF current_setting('pgcursus.standby_is_missing', true) = 'on' THEN
    RETURN;
  END IF;
  PERFORM set_config('synchronous_commit', 'off', true);
  PERFORM fail_disk_full() WHERE is_reserve_released();
  _deadline := clock_timestamp() + step_duration();
  IF _log_id = 0 THEN  -- the first step of a request
    PERFORM audit('compact_logs', 'cluster', NULL);
  END IF;
  LOOP
    SELECT t.* INTO _topic
      FROM topic_definitions t
     WHERE (t.log_id, t.partition_count) > (next_log_id, next_partition) AND t.cleanup_policy LIKE '%compact'
     ORDER BY t.log_id
     LIMIT 1;
    more := FOUND;
    EXIT WHEN NOT more;
    IF _topic.log_id > next_log_id THEN
      next_log_id := _topic.log_id;
      next_partition := 0;
    END IF;
    SELECT (l.cleaner).* INTO _cleaner FROM lock_cleaner_state(next_log_id, next_partition) l;
    EXIT WHEN _cleaner.log_id IS NULL;
    _step := measure_segments(_topic, _cleaner, _segment_bytes, _roll_ms);
    _cleaner := _step.cleaner;
    IF _step.is_complete AND _cleaner.active_since < _requested_at THEN
      _cleaner := close_segment(_cleaner);
      PERFORM schedule_retention(next_log_id, next_partition);
    END IF;
    PERFORM store_cleaner_state(_cleaner);
    _topic.min_cleanable_dirty_ratio := NULL;
    _step := compact_partition(_topic, next_partition, 0, _segment_bytes, _roll_ms);
    records := records + _step.records;
    bytes := bytes + _step.bytes;
    IF _step.is_finished THEN
      segments := segments + (SELECT count(*)
                                FROM log_segments s
                               WHERE s.log_id = next_log_id AND s.partition = next_partition);
      next_partition := next_partition + 1;
    END IF;
    EXIT WHEN clock_timestamp() > _deadline;
  END LOOP;
END
$$;

-- review_next_partition (private): gives the next partition of a compacted topic one turn, and queues it if it needs more.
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

-- compact_partition (private): one step of a partition's compaction.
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

-- is_worth_compacting (private): whether a compaction pass over the indexed rows of a partition is due.
--
-- Arguments: _topic; _cleaner  the partition's cleaner state;
--            _dirty_ratio  the broker's default, used if the topic does not set min.cleanable.dirty.ratio.
-- Returns:   true when tombstones are overdue; or when there is something to remove, and either the dirty ratio or
--            max.compaction.lag.ms is reached.
-- Errors:    none.
-- Tables:    log_segments, record_batches (read).
--
-- As in Kafka, the dirty ratio is the share of bytes that no pass has seen yet.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_worth_compacting(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _dirty_ratio double precision)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _now       CONSTANT timestamptz := clock_timestamp();
  _ratio     CONSTANT double precision := coalesce(_topic.min_cleanable_dirty_ratio, _dirty_ratio);
  _is_dirty  CONSTANT boolean := _cleaner.cleaned_offset < _cleaner.indexed_offset;
  _removable CONSTANT bigint := _cleaner.keyed_bytes - _cleaner.latest_bytes;
  _cleanable bigint;
  _dirty     bigint;
BEGIN
  IF _cleaner.deleted_since < _now - 2 * bounded_interval(coalesce(_topic.delete_retention_ms, topic_config_default('delete.retention.ms'))) THEN
    RETURN true;
  END IF;
  IF _removable <= 0 THEN
    RETURN false;
  END IF;
  IF _is_dirty AND _topic.max_compaction_lag_ms IS NOT NULL
     AND (SELECT b.appended_at NOT BETWEEN _now - bounded_interval(_topic.max_compaction_lag_ms) AND _now
            FROM record_batches b
           WHERE b.log_id = _cleaner.log_id AND b.partition = _cleaner.partition AND b.base_offset >= _cleaner.cleaned_offset
           ORDER BY b.base_offset
           LIMIT 1) THEN
    RETURN true;
  END IF;

  SELECT _cleaner.closed_bytes - coalesce(sum(s.byte_count), 0)::bigint INTO _cleanable
    FROM log_segments s
   WHERE s.log_id = _cleaner.log_id AND s.partition = _cleaner.partition AND s.base_offset >= _cleaner.indexed_offset;
  SELECT coalesce(sum(s.byte_count), 0)::bigint INTO _dirty
    FROM log_segments s
   WHERE s.log_id = _cleaner.log_id AND s.partition = _cleaner.partition
     AND _is_dirty AND s.end_offset > _cleaner.cleaned_offset AND s.base_offset < _cleaner.indexed_offset;
  RETURN _dirty > _ratio * _cleanable;
END
$$;

-- is_cleanable (private): whether min.compaction.lag.ms allows compaction at an offset (KIP-58).
--
-- Arguments: _topic, _partition; _offset  an offset in a closed segment. The caller holds lock_cleaner_state().
-- Returns:   true when all records of that segment are at least as old as the lag.
-- Errors:    none.
-- Tables:    log_segments (read), and as record_clock_step().
CREATE OR REPLACE FUNCTION pgcursus_internal.is_cleanable(_topic pgcursus_internal.topic_definitions, _partition int, _offset bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _now     CONSTANT timestamptz := clock_timestamp();
  _segment log_segments;
BEGIN
  IF coalesce(_topic.min_compaction_lag_ms, 0) = 0 THEN
    RETURN true;
  END IF;
  _segment := segment_at(_topic.log_id, _partition, _offset);
  IF segment_time(_segment, _now) > _now - bounded_interval(_topic.min_compaction_lag_ms) THEN
    PERFORM record_clock_step(_segment);
    RETURN false;
  END IF;
  RETURN true;
END
$$;

-- compact_next_partition (private): gives the next partition in compaction_queue one turn, and removes it if it has finished.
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
