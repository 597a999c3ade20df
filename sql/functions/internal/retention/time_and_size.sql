-- Retention by time and size: applying retention.ms and retention.bytes to all partitions.
--
-- Problem
--   Retention must remove the oldest segments of a partition once they exceed the topic's limits, without delaying
--   appends or reads. Visiting every partition in every pass would cost time in proportion to the number of partitions,
--   although most of them have nothing to remove.
--
-- Design
--   retain_logs() is the housekeeping step. It visits the partitions that are due in retention_schedule, asks
--   retention_due() when each one next has work, and writes that time back. store_pass() saves the position in
--   housekeeping_progress, so a pass can span many short transactions.
--
--   retain_partition() processes one partition under lock_cleaner_state(). It measures the segments
--   (retention/segments.sql), retires offloaded objects (retention/remote_deletion.sql), and calls retire_segments()
--   for the local segments. It then schedules the next transfer of a tiered topic, and deletes a chunk of the rows
--   below the local log start offset (retention/log_start.sql).
--
--   The limits apply to the local segments of a tiered topic whether or not they are uploaded, so an outage of the store does
--   not stop retention.
--
-- Invariants
--   * retire_segments() never passes the last stable offset or the high watermark (cleanable_end()), nor the offset
--     that hold_for_queues() allows, nor a dead letter that a queue still has (sweep_dead_letters()).
--   * Local segments are retired only when no offloaded record is left. retain_partition() tests the result of
--     retire_objects().
--   * retain_logs() calls retain_partition() only if retention_due() reports work, so each kind of work needs a
--     condition in retention_due().
--   * retain_logs() replaces only the entries of retention_schedule that it has seen, and a partition stays due while a
--     transaction holds its append lock. A concurrent append is therefore never left without an entry.
--   * Retention and compaction lock only the partition's row in partition_states, which appends and reads never lock, and skip
--     a partition whose row is locked.

-- retain_logs: a housekeeping step that applies time and size retention to all topics.
--
-- Arguments: _hours, _bytes  the retention time and partition size (-1: unlimited);
--            _segment_bytes, _roll_ms  when a segment rolls. Topic configs override all four.
-- Returns:   done  the number of rows deleted; more  whether the pass continues;
--            records, bytes  the amounts that the deleted rows held.
-- Errors:    none.
-- Tables:    housekeeping_progress (written), retention_schedule (written), topic_definitions (read), and as
--            extend_active_segments(), retention_due() and retain_partition().
--
-- A pass visits the partitions that are due in retention_schedule. It visits all partitions when the broker's limits
-- have changed, and once a day in case the clock was set back.
--
-- A step runs for 20 to 40 ms plus at most one chunk. It takes no lock that appends, reads or offset commits need, and
-- leaves a locked partition to the next pass. It commits asynchronously: work lost in a crash is repeated.
CREATE OR REPLACE FUNCTION pgcursus_internal.retain_logs(
  _hours bigint, _bytes bigint, _segment_bytes bigint, _roll_ms bigint,
  OUT done bigint, OUT more boolean, OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_memoize = off  -- no partition occurs twice
AS $$
#print_strict_params off
DECLARE
  _group_size CONSTANT int := 100;  -- partitions per statement
  _now        CONSTANT pg_catalog.timestamptz := clock_timestamp();
  _deadline   pg_catalog.timestamptz := _now + step_duration();
  _limits     CONSTANT bigint[] := ARRAY[_hours, _bytes, _roll_ms];
  _has_begun  boolean := false;  -- a step always makes progress
  _pass       pgcursus_internal.housekeeping_progress;
  _held       bigint[];
  _targets    pgcursus_internal.retention_schedule[];
  _target     pg_catalog.record;
  _due_at     pg_catalog.timestamptz;
  _seen_at    pg_catalog.timestamptz;
  _replaced   pgcursus_internal.retention_schedule[] := ARRAY[]::retention_schedule[];
  _planned    pgcursus_internal.retention_schedule[] := ARRAY[]::retention_schedule[];
  _topic      pgcursus_internal.topic_definitions;
  _step       pg_catalog.record;
BEGIN
  done := 0;
  records := 0;
  bytes := 0;
  more := false;
  SELECT p.* INTO _pass FROM housekeeping_progress p WHERE p.task = 'retention' FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  PERFORM set_config('synchronous_commit', 'off', true);
  IF _pass.reviewed_limits IS DISTINCT FROM _limits OR _pass.reviewed_at NOT BETWEEN _now - interval '1 day' AND _now THEN
    UPDATE housekeeping_progress p
       SET (due_at, log_id, partition, reviewed_at, reviewed_limits) = (NULL, 0, 0, _now, _limits)
     WHERE p.task = 'retention'
    RETURNING p.* INTO _pass;
  END IF;
  -- An append that the queries below miss either holds one of these locks, or starts after _now and schedules a check
  -- itself.
  _held := ARRAY(SELECT l.classid::bigint << 32 | l.objid::bigint
                   FROM pg_locks l
                  WHERE l.locktype = 'advisory'
                    AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()));
  <<partitions>>
  LOOP
    IF _pass.due_at IS NULL THEN
      _targets := ARRAY(SELECT ROW(p.log_id, p.partition, NULL)::retention_schedule
                          FROM partition_states p
                         WHERE (p.log_id, p.partition) >= (_pass.log_id, _pass.partition)
                         ORDER BY p.log_id, p.partition
                         LIMIT _group_size);
    ELSE
      _targets := ARRAY(SELECT a
                          FROM retention_schedule a
                         WHERE (a.due_at, a.log_id, a.partition) >= (_pass.due_at, _pass.log_id, _pass.partition)
                           AND a.due_at <= _now
                         ORDER BY a.due_at, a.log_id, a.partition
                         LIMIT _group_size);
    END IF;
    EXIT WHEN cardinality(_targets) = 0;
    more := _has_begun AND clock_timestamp() > _deadline;
    EXIT WHEN more;
    PERFORM extend_active_segments(_targets, _segment_bytes, _roll_ms);
    IF NOT _has_begun THEN  -- the next step repeats that work for the rest of the group, so it must not take most of a step
      _deadline := _deadline + least(clock_timestamp() - _now, interval '20 ms');
    END IF;
    FOR _target IN
      SELECT a.due_at, a.log_id, a.partition, n.*
        FROM unnest(_targets) WITH ORDINALITY a, retention_due(a.log_id, a.partition, _hours, _bytes, _roll_ms, _now) n
       ORDER BY a.ordinality
    LOOP
      _pass.due_at := _target.due_at;
      _pass.log_id := _target.log_id;
      _pass.partition := _target.partition;
      CONTINUE WHEN _target.due_at > _target.planned[1];  -- already visited
      WHILE _target.work_at <= _now LOOP
        more := _has_begun AND clock_timestamp() > _deadline;
        EXIT partitions WHEN more;
        _has_begun := true;
        SELECT t.* INTO _topic FROM topic_definitions t WHERE t.log_id = _pass.log_id;
        EXIT WHEN NOT FOUND;
        _step := retain_partition(_topic, _pass.partition, _hours, _bytes, _segment_bytes, _roll_ms);
        done := done + _step.done;
        records := records + _step.records;
        bytes := bytes + _step.bytes;
        EXIT WHEN _step.is_finished;
      END LOOP;
      _due_at := CASE WHEN _target.work_at <= _now OR NOT is_partition_idle(_target.appended_at, _now)
                           OR partition_lock_key(_pass.log_id, _pass.partition) = ANY (_held)
                      THEN '-infinity' ELSE _target.work_at END;
      -- Replace only the entries that this pass has seen. Entries added since are kept.
      FOREACH _seen_at IN ARRAY array_remove(_target.planned, _due_at) LOOP
        _replaced := _replaced || ROW(_pass.log_id, _pass.partition, _seen_at)::retention_schedule;
      END LOOP;
      IF _due_at IS NOT NULL AND _due_at <> ALL (_target.planned) THEN
        _planned := _planned || ROW(_pass.log_id, _pass.partition, _due_at)::retention_schedule;
      END IF;
    END LOOP;
    _has_begun := true;
    _pass.partition := _pass.partition + 1;
  END LOOP;
  DELETE FROM retention_schedule d
   WHERE d.ctid = ANY (ARRAY(SELECT (SELECT a.ctid
                                       FROM retention_schedule a
                                      WHERE a.log_id = r.log_id AND a.partition = r.partition AND a.due_at = r.due_at)
                               FROM unnest(_replaced) r));
  INSERT INTO retention_schedule SELECT * FROM unnest(_planned) ON CONFLICT DO NOTHING;
  PERFORM store_pass(_pass, more);
END
$$;

-- retention_rules: the limits that delete retention applies to a topic.
--
-- Arguments: _topic; _hours, _bytes  the broker's limits, used where the topic has none; -1: unlimited.
-- Returns:   one row, or none when the cleanup policy does not include delete:
--            period      retention.ms;
--            size_limit  retention.bytes; NULL: none. A segment is removed if the partition has that much without it.
--
-- PostgreSQL inlines this function into the calling query, which a SET clause would prevent.
CREATE OR REPLACE FUNCTION pgcursus_internal.retention_rules(_topic pgcursus_internal.topic_definitions, _hours bigint, _bytes bigint)
RETURNS TABLE (period interval, size_limit bigint)
LANGUAGE sql IMMUTABLE ROWS 1
AS $$
  SELECT pgcursus_internal.bounded_interval(nullif(coalesce(_topic.retention_ms, least(nullif(_hours, -1), 876600) * 3600000), -1)),
         nullif(greatest(coalesce(_topic.retention_bytes, _bytes), -1), -1)
   WHERE _topic.cleanup_policy LIKE 'delete%'
$$;

-- exceeds_retention: whether the oldest records of a partition are beyond its limits.
--
-- Arguments: _time  from which their age counts; _size_without  the partition's size without them;
--            _period, _size_limit  as retention_rules().
CREATE OR REPLACE FUNCTION pgcursus_internal.exceeds_retention(
  _time timestamptz, _size_without bigint, _period interval, _size_limit bigint, _now timestamptz)
RETURNS boolean
LANGUAGE sql STABLE
AS $$
  SELECT (_time + _period < _now OR _size_without >= _size_limit) IS TRUE
$$;

-- expired_segments_end: finds the oldest closed segments of a partition that exceed retention limits.
--
-- Arguments: _earliest  the local log start offset; _bound  no segment may end after it; _size  of the local records;
--            _period, _size_limit  as retention_rules(); _max_count  of the segments to examine; NULL: all.
-- Returns:   end_offset  where they end; _earliest if there are none; size  that remains without them;
--            kept  the next segment, or NULL; more  later segments were not examined.
-- Errors:    none.
-- Tables:    log_segments (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.expired_segments_end(
  _log_id bigint, _partition int, _earliest bigint, _bound bigint, _size bigint, _period interval, _size_limit bigint,
  _now timestamptz, _max_count int, OUT end_offset bigint, OUT size bigint, OUT kept pgcursus_internal.log_segments, OUT more boolean)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _count   int := 0;
  _segment log_segments;
BEGIN
  end_offset := _earliest;
  size := _size;
  FOR _segment IN
    SELECT s.*
      FROM log_segments s
     WHERE s.log_id = _log_id AND s.partition = _partition AND s.base_offset >= _earliest
     ORDER BY s.base_offset
     LIMIT _max_count
  LOOP
    IF _segment.end_offset > _bound
       OR NOT exceeds_retention(segment_time(_segment, _now), size - _segment.byte_count, _period, _size_limit, _now) THEN
      kept := _segment;
      EXIT;
    END IF;
    _count := _count + 1;
    end_offset := _segment.end_offset;
    size := size - _segment.byte_count;
  END LOOP;
  more := (_count = _max_count) IS TRUE;
END
$$;

-- active_expiry: when retention closes the active segment of a partition in order to remove it.
--
-- Arguments: _cleaner  the partition's cleaner state; the other arguments are the columns of retention_rules().
-- Returns:   the time at which all its records have expired; -infinity under retention.bytes=0; NULL when it is empty,
--            or the topic has no such limits.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.active_expiry(
  _cleaner pgcursus_internal.cleaner_states, _period interval, _size_limit bigint)
RETURNS timestamptz
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN _cleaner.active_since IS NULL THEN NULL
              WHEN _size_limit = 0 THEN '-infinity'
              ELSE _cleaner.last_appended_at + pgcursus_internal.bounded_interval(_cleaner.timestamp_lead_ms) + _period END
$$;

-- store_pass: saves the position of a housekeeping pass over the partitions.
--
-- Arguments: _pass  the updated row of housekeeping_progress; _more  false: restart from the first partition.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    housekeeping_progress (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_pass(_pass pgcursus_internal.housekeeping_progress, _more boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF _more IS NOT TRUE THEN
    _pass.due_at := '-infinity'::timestamptz;
    _pass.log_id := 0;
    _pass.partition := 0;
  END IF;
  UPDATE housekeeping_progress p
     SET (due_at, log_id, partition) = (_pass.due_at, _pass.log_id, _pass.partition)
   WHERE p.task = _pass.task AND p IS DISTINCT FROM _pass;
END
$$;

-- retention_due (private): when retention next has work in a partition, assuming no further appends.
--
-- Arguments: _log_id, _partition; _hours, _bytes, _roll_ms  as retain_logs(); _now.
-- Returns:   one row:
--            work_at      when retention next has work; -infinity: now; NULL: never;
--            appended_at  the last row's append time; NULL if there is no row or no topic;
--            planned      the partition's times in retention_schedule.
-- Errors:    none.
-- Tables:    partition_states, topic_definitions, record_batches, cleaner_states, log_segments, retention_schedule,
--            queue_holds (read), and as remote_retention_due().
--
-- Starting a query costs far more than checking a partition, so this function has no SET clause and PostgreSQL inlines
-- it.
CREATE OR REPLACE FUNCTION pgcursus_internal.retention_due(
  _log_id bigint, _partition int, _hours bigint, _bytes bigint, _roll_ms bigint, _now timestamptz)
RETURNS TABLE (work_at timestamptz, appended_at timestamptz, planned timestamptz[])
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT least(
         min(CASE WHEN l.base_offset IS NULL THEN NULL
                  WHEN u.log_id IS NULL
                    OR l.last_offset >= u.measured_offset
                    OR (u.removed_offset < p.earliest_offset AND (l.base_offset > u.removed_offset OR l.record_count > 0))
                    OR (u.active_since IS NOT NULL AND u.last_appended_at > _now)
                    OR EXISTS (SELECT FROM pgcursus_internal.queue_holds h WHERE h.log_id = _log_id AND h.partition = _partition)
                    OR (oldest.byte_count IS NOT NULL
                        AND (u.closed_bytes + u.active_bytes - oldest.byte_count >= r.size_limit
                             OR pgcursus_internal.has_clock_stepped(oldest.segment, _now)))
                  THEN '-infinity'
                  ELSE least(pgcursus_internal.roll_time(t, _partition, u.active_base, u.active_since, _roll_ms),
                             pgcursus_internal.active_expiry(u, r.period, r.size_limit),
                             pgcursus_internal.segment_time(oldest.segment, _now) + r.period)
             END),
         min(CASE WHEN t.is_tiered OR p.remote_end_offset IS NOT NULL
                  THEN pgcursus_internal.remote_retention_due(t, p, u, r.period, r.size_limit, _now) END)),
         max(l.appended_at),
         ARRAY(SELECT a.due_at
                 FROM pgcursus_internal.retention_schedule a
                WHERE a.log_id = _log_id AND a.partition = _partition
                ORDER BY a.due_at)
    FROM pgcursus_internal.partition_states p
    JOIN pgcursus_internal.topic_definitions t USING (log_id)
    LEFT JOIN (
         SELECT b.base_offset, b.last_offset, b.record_count, b.appended_at
           FROM pgcursus_internal.record_batches b
          WHERE b.log_id = _log_id AND b.partition = _partition
          ORDER BY b.base_offset DESC
          LIMIT 1) l ON true
    LEFT JOIN pgcursus_internal.cleaner_states u ON u.log_id = _log_id AND u.partition = _partition
    LEFT JOIN LATERAL pgcursus_internal.retention_rules(t, _hours, _bytes) r ON true
    LEFT JOIN LATERAL (
         SELECT s AS segment, s.byte_count
           FROM pgcursus_internal.log_segments s
          WHERE s.log_id = _log_id AND s.partition = _partition AND s.base_offset >= p.earliest_offset
          ORDER BY s.base_offset
          LIMIT 1) oldest ON t.cleanup_policy LIKE 'delete%'
   WHERE p.log_id = _log_id AND p.partition = _partition
$$;

-- retain_partition (private): one step of a partition's time and size retention.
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

-- retire_segments (private): advances the log start offset past the segments that exceed the topic's retention limits.
--
-- Arguments: _topic; _cleaner  from lock_cleaner_state(); _earliest  the log start offset, which is local;
--            _hours, _bytes  as retention_rules(); _is_measured  measure_segments() has reached the log end.
-- Returns:   cleaner  the new state; earliest  the new log start offset; more  further segments may have expired.
-- Errors:    none.
-- Tables:    as the functions it calls.
--
-- It never passes the last stable offset, the high watermark or a queue's unsettled job. An active segment that
-- has expired as a whole is rolled and removed too.
CREATE OR REPLACE FUNCTION pgcursus_internal.retire_segments(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _earliest bigint, _hours bigint, _bytes bigint,
  _is_measured boolean, OUT cleaner pgcursus_internal.cleaner_states, OUT earliest bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _keeps_letters CONSTANT boolean := keeps_dead_letters(_topic);
  _rules         record;
  _expired       record;
  _hold          record;
  _sweep         record;
BEGIN
  cleaner := _cleaner;
  earliest := _earliest;
  more := false;
  SELECT r.* INTO _rules FROM retention_rules(_topic, _hours, _bytes) r;
  IF FOUND THEN
    IF _is_measured AND active_expiry(cleaner, _rules.period, _rules.size_limit) < clock_timestamp() THEN
      cleaner := close_segment(cleaner);
    END IF;
    -- The first segments of a dead-letter topic may stay, so all others matter too.
    _expired := expired_segments_end(
      cleaner.log_id, cleaner.partition, _earliest, _bound => cleanable_end(cleaner.log_id, cleaner.partition),
      _size => cleaner.closed_bytes + cleaner.active_bytes, _period => _rules.period, _size_limit => _rules.size_limit,
      _now => clock_timestamp(), _max_count => CASE WHEN NOT _keeps_letters THEN 200 END);
    PERFORM record_clock_step(_expired.kept);
    IF _expired.end_offset > _earliest THEN
      _hold := hold_for_queues(cleaner.log_id, cleaner.partition, 'retention', _expired.end_offset, _expired.more);
      more := _hold.more OR (_expired.more AND _hold.settled_end = _expired.end_offset);
      IF _keeps_letters THEN
        _sweep := sweep_dead_letters(_topic, cleaner, _earliest, _hold.settled_end);
        cleaner := _sweep.cleaner;
        more := more OR _sweep.more;
        _hold.settled_end := _sweep.settled_end;
      END IF;
      _expired := remove_segments(cleaner, _earliest, _hold.settled_end, _offloads => false);
      cleaner := _expired.cleaner;
      earliest := _expired.earliest;
      RETURN;
    END IF;
  END IF;
  PERFORM end_queue_holds(cleaner.log_id, cleaner.partition, 'retention');
  PERFORM end_queue_holds(cleaner.log_id, cleaner.partition, 'dead letters') WHERE _topic.dead_letters_of IS NOT NULL;
END
$$;
