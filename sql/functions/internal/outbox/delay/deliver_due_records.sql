-- deliver_due_records: one step of delayed delivery: moves due records to the outbox, in the order of their due times.
--
-- Arguments: none.
-- Returns:   record_count  the number of records moved, including the runs of schedules;
--            wait_us       microseconds until the next call has work, at most 5 s; 0 if more records are due.
-- Errors:    none.
-- Tables:    delayed_records, outbox_records, delayed_count_changes (written), and as update_delayed_counts() and
--            run_due_schedules().
--
-- The delete and the insert share a transaction, so each record moves once. A step moves at most half of what
-- relay_outbox_records() takes, which leaves room for other publishers. It skips records that an open transaction has
-- cancelled, and so waits for no lock.
--
-- An old snapshot keeps the index entries of delivered records, so the search resumes at a position that the session
-- remembers. A record can still appear behind it, when its transaction commits late or its cancellation is rolled back.
-- A rescan from the start of the index finds those. Rescans take at most a twentieth of the time: without an old
-- snapshot, nearly every step is one.
CREATE OR REPLACE FUNCTION pgcursus_internal.deliver_due_records(OUT record_count int, OUT wait_us bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _max_records CONSTANT int := 1000;
  _max_bytes   CONSTANT int := 524288;
  _max_wait    CONSTANT interval := interval '5 s';
  _retry       CONSTANT interval := interval '100 ms';
  _cost_factor CONSTANT int := 20;
  _now         CONSTANT pg_catalog.timestamptz := clock_timestamp();
  _saved       CONSTANT pg_catalog.jsonb := nullif(current_setting('pgcursus.delivery_position', true), '')::jsonb;
  _rescan_at   pg_catalog.timestamptz := (_saved ->> 'rescan_at')::timestamptz;
  -- The second test notices that the clock was set back.
  _is_rescan   CONSTANT boolean := coalesce(_rescan_at <= _now OR (_saved ->> 'at')::timestamptz > _now, true);
  _after_at    pg_catalog.timestamptz := CASE WHEN _is_rescan THEN '-infinity' ELSE (_saved ->> 'at')::timestamptz END;
  _after_id    bigint := CASE WHEN _is_rescan THEN 0 ELSE (_saved ->> 'id')::bigint END;
  _needs_rescan boolean := NOT _is_rescan;
  _ids         bigint[];
  _found_count int;
  _next_at     pg_catalog.timestamptz;
  _schedules   pg_catalog.record;
BEGIN
  record_count := 0;
  IF NOT pg_try_advisory_xact_lock(1885823843, 4) THEN
    wait_us := (extract(epoch FROM _retry) * 1000000)::bigint;
    RETURN;
  END IF;
  SELECT array_agg(m.id) FILTER (WHERE m.bytes_before < _max_bytes), count(*)::int INTO _ids, _found_count
    FROM (SELECT d.id, sum(d.byte_count) OVER (ORDER BY d.deliver_at, d.id) - d.byte_count AS bytes_before
            FROM (SELECT r.id, r.deliver_at, r.byte_count
                    FROM delayed_records r
                   WHERE (r.deliver_at, r.id) > (_after_at, _after_id) AND r.deliver_at <= _now
                   ORDER BY r.deliver_at, r.id
                   LIMIT _max_records
                     FOR UPDATE SKIP LOCKED) d) m;
  record_count := coalesce(cardinality(_ids), 0);
  IF _is_rescan THEN
    _needs_rescan := update_delayed_counts();
    _needs_rescan := _needs_rescan OR record_count > 0;
    IF NOT _needs_rescan THEN
      PERFORM FROM delayed_records r WHERE r.deliver_at <= _now ORDER BY r.deliver_at LIMIT 1;  -- a skipped record
      _needs_rescan := FOUND;
    END IF;
    _rescan_at := clock_timestamp() + (clock_timestamp() - _now) * _cost_factor;
  END IF;

  IF record_count > 0 THEN
    SELECT m.last_deliver_at, m.last_id INTO _after_at, _after_id FROM move_delayed_records(_ids) m;
  END IF;

  IF record_count = _max_records OR record_count < _found_count THEN
    _next_at := _now;
  ELSE
    _after_at := _now;
    _after_id := 0;
    SELECT least(min(r.deliver_at), _now + _max_wait, CASE WHEN _needs_rescan THEN greatest(_rescan_at, _now + _retry) END)
      INTO _next_at
      FROM delayed_records r
     WHERE r.deliver_at > _now AND r.deliver_at < _now + _max_wait;
    IF record_count > 0 THEN
      _next_at := greatest(_next_at, _now + interval '20 ms');  -- closely spaced records share a step
    END IF;
  END IF;
  PERFORM set_config('pgcursus.delivery_position',
                     jsonb_build_object('at', _after_at, 'id', _after_id, 'rescan_at', _rescan_at)::text, false);
  _schedules := run_due_schedules(_now);
  record_count := record_count + _schedules.record_count;
  _next_at := least(_next_at, _schedules.next_at);
  wait_us := greatest((extract(epoch FROM _next_at - clock_timestamp()) * 1000000)::bigint, 0);
END
$$;
