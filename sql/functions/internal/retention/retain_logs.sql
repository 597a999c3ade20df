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
  _deadline   pg_catalog.timestamptz := _now + interval '20 ms';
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
