-- Delayed delivery: moving records to the outbox when they are due.
--
-- Problem
--   The obvious search for due records starts at the beginning of the index on deliver_at. Under an old snapshot, it passes the
--   entry of every record that was delivered since. A search from the last delivered time misses a record whose transaction
--   commits after its due time.
--
-- Design
--   deliver_due_records() searches from a floor in delivery_progress. Every transaction that adds a delayed record or changes a
--   schedule also inserts its earliest due time into delayed_count_changes (count_delayed_records()). update_delayed_counts()
--   finds those rows by their commit horizon, however late they commit, and lowers the floor. The same rows keep the number of
--   delayed records of each log, without a counter for which publishers would wait.
--
--   Due records move to the outbox, one log after another (outbox/delayed_backlogs.sql), and the relay appends them like any
--   others.
--
-- Invariants
--   * No delayed record is due before the floor, unless it belongs to a backlog, or a row of delayed_count_changes announces it.
--   * A log's row in delayed_counts and its rows in delayed_count_changes add up to its number of delayed records.
--   * Only the holder of the relay's advisory lock moves the floor.
--
--   relay_violations() in outbox/relay_invariants.sql verifies the first two.

-- deliver_due_records: one step of delayed delivery: moves due records to the outbox, for each topic in the order of their
-- due times.
--
-- Arguments: none.
-- Returns:   record_count  the number of records moved, including the runs of schedules;
--            wait_us       microseconds until the next call has work, at most 5 s; 0 if more records are due.
-- Errors:    none.
-- Tables:    delivery_progress (written), and as update_delayed_counts(), find_due_backlogs(), move_due_backlogs(),
--            wake_schedules() and run_due_schedules().
--
-- The delete and the insert share a transaction, so each record moves once. It skips records that an open transaction has
-- cancelled, and so waits for no lock.
--
-- An old snapshot keeps the index entries of delivered records, so every search starts at the floor in delivery_progress, or
-- at the start of a backlog. The floor rises to the first schedule that remains, even if that is locked, or to the first record
-- that no step has read yet. One that is not visible yet comes with a row of delayed_count_changes, which lowers the floor again.
CREATE OR REPLACE FUNCTION pgcursus_internal.deliver_due_records(OUT record_count int, OUT wait_us bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _max_wait    CONSTANT interval := interval '5 s';
  _retry       CONSTANT interval := interval '100 ms';
  _now         CONSTANT pg_catalog.timestamptz := clock_timestamp();
  _old         pgcursus_internal.delivery_progress;
  _new         pgcursus_internal.delivery_progress;
  _counted     pg_catalog.record;
  _next        pg_catalog.record;
  _found       pg_catalog.record;
  _moved       pg_catalog.record;
  _schedules   pg_catalog.record;
  _next_at     pg_catalog.timestamptz;
BEGIN
  record_count := 0;
  IF NOT try_lock_relay() THEN
    wait_us := (extract(epoch FROM _retry) * 1000000)::bigint;
    RETURN;
  END IF;
  PERFORM check_restore_is_complete();  -- as in housekeeping_tasks()
  _old := delivery_position();
  _counted := update_delayed_counts(_old);
  _new := _counted.progress;
  IF wake_schedules(_now) THEN
    _new.floor_at := least(_new.floor_at, _now);
    _new.floor_id := 0;
  END IF;
  SELECT n.* INTO _next FROM next_due(_new.floor_at, _new.floor_id, _new.floor_at, _now + _max_wait) n;
  _next_at := _next.due_at;

  IF _next.due_at <= _now OR cardinality(_new.backlogs) > 0 THEN
    _found := find_due_backlogs(_new, _now);
    _moved := move_due_backlogs(_new.backlogs, _found.backlogs, _now);
    _new.backlogs := _moved.backlogs;
    _schedules := run_due_schedules(_new.floor_at, _now);
    record_count := _moved.record_count + _schedules.record_count;
    SELECT n.* INTO _next FROM next_due(_found.next_at, _found.next_id, _new.floor_at, _now + _max_wait) n;
    _next_at := CASE WHEN _next.due_at > _now AND cardinality(_new.backlogs) = 0
                     THEN greatest(_next.due_at, _now + interval '20 ms')  -- close records share a step
                     WHEN _moved.record_count > 0 OR _schedules.has_run THEN _now
                     ELSE _now + _retry END;  -- all were locked
  END IF;
  IF _counted.change_count > 0 OR record_count > 0 THEN  -- more changes may have to be counted
    _next_at := least(_next_at, _now + _retry);
  END IF;
  wait_us := greatest((extract(epoch FROM _next_at - clock_timestamp()) * 1000000)::bigint, 0);

  _new.floor_at := least(_next.due_at, _now);
  _new.floor_id := CASE WHEN _next.due_at <= _now THEN _next.id ELSE 0 END;
  -- Without any work, the floor still has to pass the records that were cancelled earlier, and to follow a clock back.
  IF _counted.change_count > 0 OR record_count > 0 OR _new.backlogs <> _old.backlogs
     OR _new.floor_at NOT BETWEEN _old.floor_at AND _old.floor_at + interval '1 minute' THEN
    DELETE FROM delivery_progress p WHERE p.version = _old.version;
    INSERT INTO delivery_progress VALUES (_old.version + 1, _new.horizon, _new.floor_at, _new.floor_id, _new.backlogs);
  END IF;
END
$$;

-- count_delay_changes: tells the relay whether deliver_due_records() may have new work.
--
-- Arguments: _known  the previous result.
-- Returns:   a positive number that changes with every change of delayed records or schedules; 0 while the transaction of
--            one may be open. If two successive results are equal and positive, none has become visible in between.
-- Errors:    none.
-- Tables:    delayed_count_changes_id_seq, pg_locks (read).
--
-- nextval() locks the sequence before it increments it, and the lock is held until the transaction's commit is visible.
-- The function runs no query while nothing changes.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_delay_changes(_known bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _count CONSTANT bigint := coalesce(pg_sequence_last_value('delayed_count_changes_id_seq'), 0) + 1;
BEGIN
  IF _count = _known THEN
    RETURN _count;
  END IF;
  RETURN CASE WHEN lock_holders('delayed_count_changes_id_seq') = '{}' THEN _count ELSE 0 END;
END
$$;

-- cancel_delayed_as: implements cancel_delayed() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.cancel_delayed_as(
  _ticket text, topic text, id bigint, idempotency_key text, key bytea)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _log_id CONSTANT bigint := (writable_topic(verified_caller(_ticket), topic, NULL)).log_id;
  _ids    bigint[];
BEGIN
  IF num_nonnulls(id, idempotency_key, key) <> 1 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'exactly one of id, key and idempotency_key must be given';
  ELSIF id IS NOT NULL THEN
    _ids := ARRAY[id];
  ELSIF key IS NOT NULL THEN
    _ids := ARRAY(SELECT d.id FROM delayed_records d
                   WHERE d.log_id = _log_id AND d.key IS NOT NULL AND sha256(d.key) = sha256(cancel_delayed_as.key)
                     AND d.deliver_at >= (SELECT earliest_due_time()));
  ELSE
    _ids := ARRAY(SELECT d.id FROM delayed_records d
                   WHERE d.log_id = _log_id AND d.idempotency_key = cancel_delayed_as.idempotency_key
                     AND d.deliver_at >= (SELECT earliest_due_time()));
  END IF;
  IF drop_delayed_records(_log_id, _ids) = 0 THEN
    PERFORM force_synchronous_commit();
    RETURN false;
  END IF;
  RETURN true;
END
$$;

-- drop_delayed_records: deletes those of some records that are still delayed, and returns their number.
--
-- Tables:    delayed_records (written), and as count_delayed_records() and record_dropped().
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_delayed_records(_log_id bigint, _ids bigint[])
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
BEGIN
  WITH cancelled AS (
    DELETE FROM delayed_records d WHERE d.log_id = _log_id AND d.id = ANY (_ids) RETURNING d.id
  )
  SELECT array_agg(c.id) INTO _ids FROM cancelled c;
  IF _ids IS NULL THEN
    RETURN 0;
  END IF;
  PERFORM count_delayed_records(_log_id, -cardinality(_ids)),
          record_dropped(array_fill(_log_id, ARRAY[cardinality(_ids)]), _ids, NULL);
  RETURN cardinality(_ids);
END
$$;

-- is_delayed: validates the argument deliver_at of publish(), and tests whether it is in the future.
--
-- Errors:    invalid_parameter_value for an infinite time or one after the year 9999.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_delayed(_deliver_at timestamptz, _now timestamptz DEFAULT clock_timestamp())
RETURNS boolean
LANGUAGE plpgsql VOLATILE STRICT
AS $$
BEGIN
  IF NOT isfinite(_deliver_at) OR _deliver_at >= '10000-01-01 00:00+00' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid deliver_at "%s": expected a finite time before the year 10000', _deliver_at);
  END IF;
  RETURN _deliver_at > _now;
END
$$;

-- move_delayed_records: moves delayed records to the outbox, in the order of their due times.
--
-- Arguments: _ids  the records, which the caller has locked.
-- Errors:    none.
-- Tables:    delayed_records, outbox_records, delayed_count_changes (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.move_delayed_records(_ids bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  WITH due AS (
    DELETE FROM delayed_records r WHERE r.id = ANY (_ids) RETURNING r.*
  ), moved AS (
    INSERT INTO outbox_records (
      xid, log_id, partition, topic, byte_count, created_at, key, payload, event_type, metadata, headers, idempotency_key,
      schema_version, aggregate_version, event_id, payload_digest, delayed_id)
    SELECT pg_current_xact_id(), d.log_id, d.partition, d.topic, d.byte_count, d.created_at, d.key, d.payload,
           d.event_type, d.metadata, d.headers, d.idempotency_key, d.schema_version, d.aggregate_version, d.event_id,
           d.payload_digest, d.id
      FROM due d
     ORDER BY d.deliver_at, d.id
  )
  INSERT INTO delayed_count_changes (log_id, change) SELECT d.log_id, -count(*) FROM due d GROUP BY d.log_id;
END
$$;

-- update_delayed_counts (private): consumes the oldest rows of delayed_count_changes: adds them to delayed_counts, and lowers the floor.
--
-- Arguments: progress  from delivery_position(). The caller holds the relay's advisory lock, and stores the result.
-- Returns:   progress  with the new horizon and floor; change_count  the number of rows consumed.
-- Errors:    none.
-- Tables:    delayed_count_changes, delayed_counts, removed_logs (written), topic_definitions (read).
--
-- A record can commit after its topic was deleted or truncated. The removal of that log is then repeated.
CREATE OR REPLACE FUNCTION pgcursus_internal.update_delayed_counts(
  INOUT progress pgcursus_internal.delivery_progress, OUT change_count int)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _max_changes CONSTANT int := 5000;
  _found       record;
  _horizon     commit_horizon;
BEGIN
  SELECT (SELECT h FROM current_commit_horizon() h) AS horizon, array_agg(c.id) AS ids, max(c.xid) AS last_xid,
         min(c.due_at) AS due_at
    INTO _found
    FROM uncounted_delayed_changes(progress.horizon, _max_changes) c;
  change_count := coalesce(cardinality(_found.ids), 0);
  _horizon := _found.horizon;
  IF change_count = _max_changes THEN  -- the last transaction and later ones may have more
    _horizon.next_xid := least(_horizon.next_xid, _found.last_xid);
  END IF;
  progress.horizon := _horizon;
  IF change_count = 0 THEN
    RETURN;
  ELSIF _found.due_at <= progress.floor_at THEN
    progress.floor_at := _found.due_at;
    progress.floor_id := 0;
  END IF;
  WITH changes AS (
    DELETE FROM delayed_count_changes d WHERE d.id = ANY (_found.ids) RETURNING d.log_id, d.change
  ), totals AS (
    SELECT s.log_id, coalesce(c.version, 0) AS version, coalesce(c.record_count, 0) + s.change AS record_count
      FROM (SELECT d.log_id, sum(d.change) AS change FROM changes d GROUP BY d.log_id) s
      JOIN topic_definitions t ON t.log_id = s.log_id
      LEFT JOIN LATERAL (
        SELECT o.version, o.record_count FROM delayed_counts o WHERE o.log_id = s.log_id ORDER BY o.version DESC LIMIT 1
      ) c ON true
  ), removed AS (
    INSERT INTO removed_logs AS r (log_id, stage, partition_count)
    SELECT DISTINCT d.log_id, 'delayed', 0
      FROM changes d
     WHERE d.change > 0 AND NOT EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = d.log_id)
        ON CONFLICT (log_id) DO UPDATE SET (stage, position, row_key) = ('delayed', 0, NULL)
     WHERE r.stage IN ('delayed', 'states', 'rows')
  ), replaced AS (
    DELETE FROM delayed_counts c USING totals t WHERE c.log_id = t.log_id AND c.version = t.version
  )
  INSERT INTO delayed_counts (log_id, version, record_count)
  SELECT t.log_id, t.version + 1, t.record_count FROM totals t;
END
$$;

-- next_due (private): finds the first delayed record or schedule from a due time on, even if it is locked.
--
-- Arguments: _record_at, _record_id  where the search for records begins; _schedule_at  likewise for schedules;
--            _until  where both end.
-- Returns:   one row: due_at, and the record's id or 0 for a schedule. If there is neither, due_at is _until.
-- Tables:    delayed_records, schedule_definitions (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_due(_record_at timestamptz, _record_id bigint, _schedule_at timestamptz, _until timestamptz)
RETURNS TABLE (due_at timestamptz, id bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  (SELECT r.deliver_at, r.id
     FROM pgcursus_internal.delayed_records r
    WHERE (r.deliver_at, r.id) >= (_record_at, _record_id) AND r.deliver_at < _until
      AND r.byte_count >= 0  -- selects the index
    ORDER BY r.deliver_at, r.id
    LIMIT 1)
   UNION ALL
  (SELECT s.due_at, 0
     FROM pgcursus_internal.schedule_definitions s
    WHERE s.due_at >= _schedule_at AND s.due_at < _until
    ORDER BY s.due_at
    LIMIT 1)
   UNION ALL
  SELECT _until, 0
   ORDER BY 1, 2
   LIMIT 1
$$;
