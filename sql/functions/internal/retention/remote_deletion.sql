-- Tiered storage: retiring objects, and deleting them from the store.
--
-- Problem
--   The retention limits of a tiered topic also apply to its offloaded records. Deleting an object as soon as it
--   expires would be unsafe, because a restored backup or a promoted standby may still refer to it.
--
-- Design
--   Deletion has two steps. Retention calls retire_objects(), which raises the log start offset past the expired
--   objects, and set_log_start() marks their rows as retired. After the deletion delay, begin_deletions() leases their
--   keys to a broker. The broker deletes the objects, and finish_deletions() then deletes the rows.
--
-- Invariants
--   * begin_deletions() returns keys only to a broker of the database that owns the store, and only those that were
--     retired before deletion_horizon().
--   * finish_deletions() deletes only rows that still have a deletion lease. finish_upload() clears that lease if the
--     object may have been written after the deletion, so the deletion is repeated.
--   * retire_objects() applies the retention limits only to objects below the local log start offset, so a record that
--     is in both tiers counts once.

-- retire_objects: advances the log start offset past the offloaded objects that exceed the topic's retention limits.
--
-- Arguments: _topic; _cleaner  from lock_cleaner_state(); _hours, _bytes  as retention_rules().
-- Returns:   true if no offloaded record is left, so that the limits apply to the local segments next.
-- Errors:    none.
-- Tables:    partition_states (read), and as expired_objects_end() and set_log_start().
--
-- A topic that is no longer tiered loses all its objects (KIP-950). A record that is in both tiers counts once.
CREATE OR REPLACE FUNCTION pgcursus_internal.retire_objects(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _hours bigint, _bytes bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _state partition_states;
  _start bigint;
BEGIN
  SELECT p.* INTO _state FROM partition_states p WHERE p.log_id = _cleaner.log_id AND p.partition = _cleaner.partition;
  IF _state.remote_end_offset IS NOT NULL AND NOT _topic.is_tiered THEN
    PERFORM set_log_start(_state.log_id, _state.partition, _state.earliest_offset, _state.earliest_offset, _retires_all => true);
    RETURN true;
  ELSIF _state.remote_start_offset IS NULL THEN
    RETURN true;
  END IF;
  SELECT expired_objects_end(_state, _cleaner.closed_bytes + _cleaner.active_bytes, r.period, r.size_limit, clock_timestamp(),
                             _max_count => 1000)
    INTO _start
    FROM retention_rules(_topic, _hours, _bytes) r;
  IF _start IS NOT NULL THEN
    PERFORM set_log_start(_state.log_id, _state.partition, _start, _state.earliest_offset);
  END IF;
  RETURN _start IS NOT DISTINCT FROM _state.earliest_offset;
END
$$;

-- expired_objects_end: finds the oldest offloaded objects of a partition that exceed retention limits.
--
-- Arguments: _state  of the partition; _local_size  of its local records; the rest as expired_segments_end().
-- Returns:   where they end; NULL if there are none.
-- Errors:    none.
-- Tables:    remote_objects (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.expired_objects_end(
  _state pgcursus_internal.partition_states, _local_size bigint, _period interval, _size_limit bigint, _now timestamptz, _max_count int)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _size   bigint := _state.offloaded_bytes + _local_size;
  _end    bigint;
  _object record;
BEGIN
  FOR _object IN
    SELECT o.end_offset, o.byte_count, o.segment_time
      FROM remote_objects o
     WHERE o.log_id = _state.log_id AND o.partition = _state.partition AND o.state = 'stored'
       AND o.end_offset > _state.remote_start_offset AND o.end_offset <= _state.earliest_offset
     ORDER BY o.end_offset
     LIMIT _max_count
  LOOP
    _size := _size - _object.byte_count;
    EXIT WHEN NOT exceeds_retention(_object.segment_time, _size, _period, _size_limit, _now);
    _end := _object.end_offset;
  END LOOP;
  RETURN _end;
END
$$;

-- begin_deletions: chooses objects that a broker deletes from the store.
--
-- Arguments: _address  of the broker's store;
--            _lease_ms  the time after which another attempt may begin; _count  the maximum number.
-- Returns:   their keys; none if this database does not own the store.
-- Errors:    none.
-- Tables:    remote_objects (written), and as owns_remote_store() and deletion_horizon().
--
-- An upload whose lease has ended counts as retired, and can no longer be finished once it is chosen here.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_deletions(_address text, _lease_ms bigint, _count int)
RETURNS SETOF text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF NOT owns_remote_store(_address) THEN
    RETURN;
  END IF;
  RETURN QUERY
  UPDATE remote_objects o SET (state, deleting_until) = ('retired', now() + bounded_interval(_lease_ms))
   WHERE o.ctid = ANY (ARRAY(
           SELECT r.ctid
             FROM remote_objects r
            WHERE r.retired_at <= (SELECT deletion_horizon()) AND (r.deleting_until > now()) IS NOT TRUE
            ORDER BY r.retired_at
            LIMIT _count
              FOR UPDATE SKIP LOCKED))
  RETURNING o.key::text;
END
$$;

-- finish_deletions: forgets objects that a broker has deleted from the store.
--
-- Arguments: _keys  from begin_deletions().
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    remote_objects (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.finish_deletions(_keys text[])
RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  DELETE FROM remote_objects o WHERE o.key = ANY (_keys) AND o.deleting_until IS NOT NULL
$$;

-- deletion_horizon: the time before which an object must have been retired in order to be deleted.
--
-- Returns:   NULL if the database has no store.
-- Errors:    none.
-- Tables:    remote_store (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.deletion_horizon()
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT now() - bounded_interval(s.delete_delay_ms) FROM remote_store s);
END
$$;

-- set_remote_delete_delay_as: implements set_remote_delete_delay() for the role that _ticket proves; see
-- authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.set_remote_delete_delay_as(_ticket text, delay interval)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.set_remote_delete_delay');
  IF delay IS NULL OR delay NOT BETWEEN interval '0' AND interval '100 years' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid deletion delay "%s": expected 0 to 100 years', delay);
  END IF;
  PERFORM create_remote_store();
  UPDATE remote_store SET delete_delay_ms = extract(epoch FROM delay) * 1000;
  PERFORM audit('set_remote_delete_delay', 'cluster', NULL, jsonb_build_object('delay', delay));
END
$$;
