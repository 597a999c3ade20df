-- The limit per key: max_running_per_key, and order per key, which is a stricter form of the limit 1.
--
-- Problem
--   A job of one key must not wait for another key, so the queue has to look past blocked jobs. Testing each of them again in
--   every take() would cost time in proportion to the backlog of a stuck key. The transaction that settles a job cannot unblock
--   the next one either, because that job may be missing from its snapshot.
--
-- Design
--   A queue with either setting is "keyed". Every job is prefetched with a hash of its key (queue/key_rounds.sql), and leased under
--   the partition's lock if fewer than key_limit jobs are ahead of it. Each row has a key_state:
--
--     active   leased or available; at most key_limit of a key
--     backoff  waiting for a retry, or postponed
--     blocked  marked is_blocked, which keeps it out of the index of available jobs
--     backlog  likewise, but prefetched. These can be millions, so the position counts them for the monitoring views
--
--   In an ordered queue, jobs in all states are ahead of the later ones. Otherwise only active jobs are, and a job whose
--   backoff has ended is blocked like a new one (block_due_jobs()). A transaction that settles or returns a job leaves the key in
--   queue_changes, and the next holder of the lock corrects the key's marks (mark_blocked_jobs()).
--
--   The search for a key's jobs starts at keyed_from. A key that stays behind gets a floor of its own in key_floors, so that
--   keyed_from can move on without it. change_key_limit() converts the rows when a setting changes.
--
-- Invariants
--   * The limit and the order depend on jobs_ahead() alone. The marks only save work.
--   * A key with a blocked row also has a row in one of its counted_states() that is not blocked, or a note in queue_changes.
--   * A leased row is never blocked.
--   * backlog_count, with the notes' backlog_change, is the number of jobs in that state.
--   * No blocked row is below the key_floor() of its key. While the position is_keyed, neither is one in counted_states().
--   * Only the holder of the partition's lock makes a row active that was not.

-- refresh_keys: brings the position of a queue that is or was keyed up to date with its policy, and with ended backoffs.
--
-- Arguments: _position  the queue's position, after apply_queue_changes(); _policy  from queue_policy().
-- Returns:   the new position, which the caller must store. If it has a key_limit but is not is_keyed, no job may be leased.
-- Tables:    as the functions that it calls.
--
-- The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.refresh_keys(_position pgcursus_internal.queue_positions, _policy pgcursus_internal.queue_settings)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF NOT _position.is_keyed OR has_other_key_limit(_position.key_limit, _position.is_ordered, _policy) THEN
    _position := change_key_limit(_position, _policy);
  END IF;
  IF NOT _position.is_keyed THEN
    RETURN _position;
  ELSIF NOT _position.is_ordered AND lower(_position.backoff_ends) <= clock_timestamp() THEN
    _position := block_due_jobs(_position);
  END IF;
  RETURN raise_keyed_from(_position);
END
$$;

-- key_limit_of: returns the key_limit that a queue's policy requires; NULL if the queue is not keyed.
CREATE OR REPLACE FUNCTION pgcursus_internal.key_limit_of(_policy pgcursus_internal.queue_settings)
RETURNS int
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _policy.is_ordered THEN 1 ELSE _policy.max_running_per_key END
$$;

-- has_other_key_limit: tests whether a position that has a keyed_from needs change_key_limit() to match a policy.
CREATE OR REPLACE FUNCTION pgcursus_internal.has_other_key_limit(_key_limit int, _is_ordered boolean, _policy pgcursus_internal.queue_settings)
RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  RETURN (_key_limit = key_limit_of(_policy) AND _is_ordered = _policy.is_ordered) IS NOT TRUE;
END
$$;

-- jobs_ahead: counts the jobs of a key that come before a job, up to key_limit. The job may run if they are fewer.
--
-- Arguments: _position  the queue's position; _order_key, _offset  of the job, which is not leased.
-- Returns:   one row.
-- Tables:    queue_deliveries (read).
--
-- A running job counts even if it is later, which is possible after a retry or a redrive. There is no SET clause, so that it can
-- be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.jobs_ahead(_position pgcursus_internal.queue_positions, _order_key bytea, _offset bigint)
RETURNS TABLE (job_count bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT count(*)
    FROM (SELECT
            FROM unnest(pgcursus_internal.counted_states(_position)) AS s (state)
           CROSS JOIN LATERAL pgcursus_internal.deliveries_of_key(
                   _position, _order_key, s.state, CASE s.state WHEN 'active' THEN _position.next_offset ELSE _offset END) d
           WHERE d.first_offset < _offset OR d.leased_until IS NOT NULL
           LIMIT _position.key_limit) a
$$;

-- key_state_of: returns the key_state of a row of queue_deliveries. This is the expression of the index queue_deliveries_order_key.
CREATE OR REPLACE FUNCTION pgcursus_internal.key_state_of(_is_blocked boolean, _is_prefetched boolean, _available_at timestamptz)
RETURNS pgcursus_internal.key_state
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _is_blocked AND _is_prefetched THEN 'backlog'::pgcursus_internal.key_state WHEN _is_blocked THEN 'blocked'
              WHEN _available_at > '-infinity' THEN 'backoff' ELSE 'active' END
$$;

-- counted_states: returns the states in which a job keeps later jobs of its key waiting.
CREATE OR REPLACE FUNCTION pgcursus_internal.counted_states(_position pgcursus_internal.queue_positions)
RETURNS pgcursus_internal.key_state[]
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _position.is_ordered THEN '{active,backoff,blocked,backlog}'::pgcursus_internal.key_state[] ELSE '{active}' END
$$;

-- mark_blocked_jobs: marks all jobs but the first key_limit of some keys as blocked. Without a limit, it only unblocks jobs.
--
-- Arguments: _position  the queue's position, with a keyed_from; _keys  order keys, which may repeat;
--            _max_jobs  how many it may unblock, but at least one of each key.
-- Returns:   the new position, which the caller must store.
-- Tables:    queue_deliveries, queue_changes (written).
--
-- It reads only the unmarked jobs of a key and the first marked ones. Unless the queue is ordered, leased jobs come first, and
-- then the other active ones. A key is left for the next call if _max_jobs was too few, or if a job is locked, for example by a
-- cancellation that may roll back. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.mark_blocked_jobs(
  _position pgcursus_internal.queue_positions, _keys bytea[], _max_jobs int)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _states   CONSTANT key_state[] := CASE WHEN _position.is_ordered THEN counted_states(_position)
                                         WHEN _position.key_limit IS NULL THEN '{blocked,backlog}' ELSE '{active,blocked,backlog}' END;
  _distinct CONSTANT bytea[] := ARRAY(SELECT DISTINCT unnest(_keys));
  _per_key  CONSTANT int := least(_position.key_limit, greatest(_max_jobs / nullif(cardinality(_distinct), 0), 1));
  _result   record;
BEGIN
  WITH keys AS (
    SELECT unnest(_distinct) AS order_key
  ), jobs AS MATERIALIZED (  -- room: how many jobs of the row may be active
    SELECT k.order_key, j.*
      FROM keys k
     CROSS JOIN LATERAL (
        SELECT d.*, s.state,
               (d.job_count + least(0, _position.key_limit - sum(d.job_count) OVER line,
                                    _per_key - sum(d.job_count) FILTER (WHERE s.state IN ('blocked', 'backlog')) OVER line))::bigint AS room
          FROM unnest(_states) AS s (state)
         CROSS JOIN LATERAL (SELECT o.*, count_offsets(o.offsets) AS job_count
                               FROM deliveries_of_key(_position, k.order_key, s.state, _position.next_offset) o
                              LIMIT CASE WHEN s.state IN ('blocked', 'backlog') THEN _per_key END) d
        WINDOW line AS (ORDER BY CASE WHEN NOT _position.is_ordered THEN (s.state <> 'active', d.leased_until IS NULL) END, d.first_offset
                        ROWS UNBOUNDED PRECEDING)) j
  ), wrong AS MATERIALIZED (
    SELECT j.* FROM jobs j WHERE (j.state IN ('blocked', 'backlog')) = (j.room > 0) AND j.leased_until IS NULL
  ), corrected AS (  -- a row with several jobs keeps the first
    UPDATE queue_deliveries d SET is_blocked = NOT d.is_blocked, offsets = first_offset_of(d.offsets)
     WHERE d.ctid = ANY (ARRAY(SELECT o.ctid
                                 FROM queue_deliveries o
                                WHERE o.ctid = ANY (ARRAY(SELECT w.row_id FROM wrong w))
                                  FOR UPDATE SKIP LOCKED))
    RETURNING d.first_offset, d.offsets, d.is_blocked, d.is_prefetched, d.available_at, d.has_copy, d.byte_count
  ), changes AS MATERIALIZED (
    SELECT w.order_key, w.room, w.offsets - c.offsets AS rest, c.*
      FROM wrong w
      FULL JOIN corrected c ON c.first_offset = w.first_offset  -- FULL rules out a nested loop
  ), split AS (
    INSERT INTO queue_deliveries AS d (
      log_id, partition, group_id, first_offset, delivery_count, offsets, is_prefetched, has_copy, byte_count, order_key, is_blocked)
    SELECT _position.log_id, _position.partition, _position.group_id, lower(r.offsets), 0, r.offsets, c.is_prefetched, c.has_copy,
           c.byte_count, c.order_key, r.is_blocked
      FROM changes c, rows_of_key(c.rest, c.room - 1) r
     WHERE NOT isempty(c.rest)
    RETURNING d.offsets, d.is_blocked, d.is_prefetched, d.available_at
  ), left_over AS (  -- a job in a backoff leaves its place to the next one, unless the queue is ordered
    INSERT INTO queue_changes (log_id, partition, group_id, order_key)
    SELECT DISTINCT _position.log_id, _position.partition, _position.group_id, c.order_key
      FROM changes c
     WHERE c.first_offset IS NULL OR _per_key < _position.key_limit OR (c.available_at > '-infinity' AND NOT _position.is_ordered)
  )
  SELECT coalesce(range_agg(u.offsets) FILTER (WHERE u.is_prefetched), '{}') AS prefetched_offsets,
         coalesce(range_agg(u.span) FILTER (WHERE NOT u.is_prefetched AND u.available_at = '-infinity'), '{}') AS returned_offsets,
         coalesce(range_agg(backoff_end(u.available_at)), '{}') AS backoff_ends,
         (SELECT count(*) FROM changes c WHERE c.is_blocked AND c.is_prefetched) - count(*) FILTER (WHERE u.is_prefetched) AS backlog_change,
         ARRAY(SELECT encode(k.order_key, 'hex') FROM keys k) AS changed_keys,
         (SELECT coalesce(jsonb_object_agg(encode(f.order_key, 'hex'), f.first_offset), '{}')
            FROM (SELECT j.order_key, min(j.first_offset) AS first_offset FROM jobs j GROUP BY j.order_key) f
           WHERE f.first_offset < _position.keyed_from) AS key_floors
    INTO _result
    FROM (SELECT c.offsets, delivery_span(c.first_offset, c.offsets) AS span, c.is_blocked, c.is_prefetched, c.available_at FROM changes c
           UNION ALL
          SELECT s.offsets, range_merge(s.offsets), s.is_blocked, s.is_prefetched, s.available_at FROM split s) u
   WHERE NOT u.is_blocked;
  _position.next_prefetched_offsets := _position.next_prefetched_offsets + _result.prefetched_offsets;
  _position.next_returned_offsets := _position.next_returned_offsets + _result.returned_offsets;
  _position.backoff_ends := _position.backoff_ends + _result.backoff_ends;
  _position.backlog_count := _position.backlog_count + _result.backlog_change;
  _position.key_floors := (_position.key_floors - _result.changed_keys) || _result.key_floors;
  RETURN _position;
END
$$;

-- keyed_step_jobs: the most jobs whose marks one step changes, which takes about a fifth of a second. A backlog can have millions.
CREATE OR REPLACE FUNCTION pgcursus_internal.keyed_step_jobs()
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN 10000;

-- order_key_of: returns the value that the jobs of one key share in a keyed queue's partition.
--
-- A job without a key gets a value of its own, and so waits for no other.
CREATE OR REPLACE FUNCTION pgcursus_internal.order_key_of(
  _group_id bigint, _log_id bigint, _partition int, _offset bigint, _key bytea)
RETURNS bytea
LANGUAGE sql IMMUTABLE
AS $$
  SELECT substr(sha256(int8send(_group_id) || int8send(_log_id) || int4send(_partition)
                       || coalesce('k'::bytea || _key, 'o'::bytea || int8send(_offset))), 1, 16)
$$;

-- key_floor: returns an offset below which a key of a keyed queue has no row; NULL if no row can be blocked.
CREATE OR REPLACE FUNCTION pgcursus_internal.key_floor(_position pgcursus_internal.queue_positions, _order_key bytea)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT coalesce((_position.key_floors ->> encode(_order_key, 'hex'))::bigint, _position.keyed_from)
$$;

-- deliveries_of_key (private): returns the rows of a key that have a state and begin below _end, in order.
--
-- Returns:   row_id  the row's ctid.
-- Tables:    queue_deliveries (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.deliveries_of_key(
  _position pgcursus_internal.queue_positions, _order_key bytea, _state pgcursus_internal.key_state, _end bigint)
RETURNS TABLE (row_id tid, first_offset bigint, offsets int8multirange, leased_until timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT d.ctid, d.first_offset, d.offsets, d.leased_until
    FROM pgcursus_internal.queue_deliveries d
   WHERE d.order_key = _order_key AND pgcursus_internal.key_state_of(d.is_blocked, d.is_prefetched, d.available_at) = _state
     AND d.first_offset + 0 >= pgcursus_internal.key_floor(_position, _order_key) AND d.first_offset + 0 < _end
   ORDER BY d.first_offset + 0
$$;

-- change_key_limit (private): converts the rows of a queue's partition after a change of its policy, or after a redrive.
--
-- Returns:   the new position. If rows are locked or too many, another call is needed: a keyed queue is then not yet is_keyed,
--            and any other still has a keyed_from.
-- Tables:    as add_order_keys() and mark_blocked_jobs().
--
-- After the limit has been removed, the blocked jobs are released in steps, whenever the last step's have been delivered.
CREATE OR REPLACE FUNCTION pgcursus_internal.change_key_limit(_position pgcursus_internal.queue_positions, _policy pgcursus_internal.queue_settings)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _had_limit CONSTANT boolean := _position.key_limit IS NOT NULL;
  _keys      bytea[];
  _key       record;
BEGIN
  _position.key_limit := key_limit_of(_policy);
  _position.is_ordered := _policy.is_ordered;
  IF _position.key_limit IS NOT NULL THEN
    _position.keyed_from := coalesce(_position.keyed_from, _position.next_offset);
    _position := add_order_keys(_position);
    IF NOT _position.is_keyed THEN
      RETURN _position;
    END IF;
    FOR _key IN  -- the floors have not applied to all of these rows
      SELECT d.order_key, min(d.first_offset) AS first_offset FROM deliveries_within(_position, _backlog_rows => 0) d GROUP BY 1 ORDER BY 2
    LOOP
      _position := with_key_floor(_position, _key.order_key, _key.first_offset);
      _keys := array_append(_keys, _key.order_key);
    END LOOP;
    RETURN apply_queue_changes(mark_blocked_jobs(_position, _keys, keyed_step_jobs()));
  END IF;

  _position.is_keyed := false;
  IF _had_limit OR (isempty(_position.prefetched_offsets) AND isempty(_position.returned_offsets)) THEN
    _keys := ARRAY(SELECT d.order_key FROM deliveries_within(_position, _backlog_rows => 1) d WHERE d.is_blocked);
    _position := mark_blocked_jobs(_position, _keys, keyed_step_jobs());
    IF NOT EXISTS (SELECT FROM deliveries_within(_position) d WHERE d.is_blocked) THEN
      _position.keyed_from := NULL;
      _position.key_floors := '{}';
    END IF;
  END IF;
  RETURN start_round(_position, _position.next_offset);
END
$$;

-- block_due_jobs (private): puts the jobs whose backoff has ended in line for their keys, in a queue that is not ordered.
--
-- Returns:   the new position.
-- Tables:    queue_deliveries (written), and as mark_blocked_jobs().
--
-- If they stayed available, every take() would pass all those of a key that is at its limit.
CREATE OR REPLACE FUNCTION pgcursus_internal.block_due_jobs(_position pgcursus_internal.queue_positions)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _due  CONSTANT tstzmultirange := _position.backoff_ends * multirange(tstzrange(NULL, clock_timestamp(), '(]'));
  _keys bytea[];
  _key  record;
BEGIN
  FOR _key IN
    WITH blocked AS (
      UPDATE queue_deliveries d SET is_blocked = true, available_at = '-infinity'
       WHERE d.ctid = ANY (ARRAY(
               SELECT (SELECT o.ctid
                         FROM queue_deliveries o
                        WHERE o.log_id = b.log_id AND o.partition = b.partition AND o.group_id = b.group_id AND o.first_offset = b.first_offset
                          AND o.available_at = b.available_at
                          FOR UPDATE SKIP LOCKED)
                 FROM backoffs_in(_position, _due) b
                LIMIT keyed_step_jobs()))
      RETURNING d.order_key, d.first_offset
    )
    SELECT b.order_key, min(b.first_offset) AS first_offset FROM blocked b GROUP BY 1 ORDER BY 2
  LOOP
    _position := with_key_floor(_position, _key.order_key, _key.first_offset);
    _keys := array_append(_keys, _key.order_key);
  END LOOP;
  _position.backoff_ends := trim_backoff_ends(_position);
  RETURN mark_blocked_jobs(_position, _keys, keyed_step_jobs());
END
$$;

-- raise_keyed_from (private): moves keyed_from of a position towards the first job whose key is not in key_floors.
--
-- Returns:   the new position.
-- Tables:    queue_deliveries (read).
--
-- A job that has been delivered may stay for long, and so may a key with a backlog. The searches of all other keys would begin
-- at it. Its key therefore gets a floor of its own, until mark_blocked_jobs() finds that it has caught up.
CREATE OR REPLACE FUNCTION pgcursus_internal.raise_keyed_from(_position pgcursus_internal.queue_positions)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _max_rows CONSTANT int := 100;   -- a later call continues
  _max_lag  CONSTANT int := 1000;  -- offsets behind the leased jobs; another key passes at most so many of its settled ones
  _first    record;
BEGIN
  SELECT d.* INTO _first
    FROM (SELECT o.first_offset, o.is_prefetched, o.order_key, key_state_of(o.is_blocked, o.is_prefetched, o.available_at) AS state,
                 row_number() OVER (ORDER BY o.first_offset ROWS UNBOUNDED PRECEDING) AS ordinal
            FROM queue_deliveries o
           WHERE o.log_id = _position.log_id AND o.partition = _position.partition AND o.group_id = _position.group_id
             AND o.first_offset >= _position.keyed_from AND o.first_offset < _position.next_offset) d
   WHERE d.ordinal = _max_rows OR (NOT _position.key_floors ? encode(d.order_key, 'hex') AND (_position.is_ordered OR d.state <> 'backoff'))
   LIMIT 1;
  IF NOT _first.is_prefetched OR _first.first_offset < upper(_position.leased_offsets) - _max_lag THEN
    _position.keyed_from := _first.first_offset + 1;
    RETURN with_key_floor(_position, _first.order_key, _first.first_offset);
  END IF;
  _position.keyed_from := coalesce(_first.first_offset, _position.next_offset);
  RETURN _position;
END
$$;

-- add_order_keys (private): gives each job of a keyed queue's partition a row of its own, with its order_key_of().
--
-- Arguments: _position  the queue's position, with a keyed_from.
-- Returns:   the new position. It is not is_keyed if rows without a key remain, because they are many or locked.
-- Tables:    as deliveries_within(), remove_delivery(), insert_delivery() and queued_jobs().
--
-- Such rows come from redrives, and from before the queue was keyed. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.add_order_keys(_position pgcursus_internal.queue_positions)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _unkeyed CONSTANT bigint[] := ARRAY(SELECT d.first_offset FROM deliveries_within(_position, _backlog_rows => 0) d
                                       WHERE d.order_key IS NULL LIMIT 1000);
  _row     queue_deliveries;
  _offsets int8multirange;
  _key     bytea;
BEGIN
  FOR _row IN SELECT d.* FROM lock_deliveries(_position, _unkeyed) d LOOP
    PERFORM remove_delivery(_row);
    _offsets := _row.offsets;
    _row := without_record_copy(_row);
    -- Until mark_blocked_jobs() finds the first.
    _row.is_blocked := _row.leased_until IS NULL AND key_state_of(false, false, _row.available_at) = ANY (counted_states(_position));
    FOR _row.first_offset, _key IN  -- deleted records stay, for lease_returned_jobs() to report
      SELECT n.n, j.key
        FROM unnest(_offsets) AS u (r)
       CROSS JOIN generate_series(lower(u.r), upper(u.r) - 1) AS n (n)
        FULL JOIN queued_jobs(_row.group_id, _row.log_id, _row.partition, _offsets, _row.has_copy) j ON j.record_offset = n.n
    LOOP
      _row.offsets := int8multirange(int8range(_row.first_offset, _row.first_offset + 1));
      _row.order_key := order_key_of(_row.group_id, _row.log_id, _row.partition, _row.first_offset, _key);
      PERFORM insert_delivery(_row);
      _position := with_key_floor(_position, _row.order_key, _row.first_offset);
    END LOOP;
  END LOOP;
  _position.is_keyed := NOT EXISTS (SELECT FROM deliveries_within(_position, _backlog_rows => 0) d WHERE d.order_key IS NULL);
  RETURN _position;
END
$$;

-- with_key_floor (private): returns a position whose key_floor() for an order key is at most an offset.
--
-- The key gets a floor of its own if there is room. Otherwise keyed_from is lowered.
CREATE OR REPLACE FUNCTION pgcursus_internal.with_key_floor(_position pgcursus_internal.queue_positions, _order_key bytea, _offset bigint)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _max_bytes CONSTANT int := 8000;  -- of key_floors, for about 150 keys
  _name      CONSTANT text := encode(_order_key, 'hex');
BEGIN
  IF key_floor(_position, _order_key) <= _offset THEN
    RETURN _position;
  ELSIF _position.key_floors ? _name OR octet_length(_position.key_floors::text) < _max_bytes THEN
    _position.key_floors := _position.key_floors || jsonb_build_object(_name, _offset);
  ELSE
    _position.keyed_from := _offset;
  END IF;
  RETURN _position;
END
$$;
