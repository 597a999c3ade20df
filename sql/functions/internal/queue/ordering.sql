-- Order per key: an ordered queue delivers a job only after the earlier jobs of its key are settled.
--
-- Problem
--   A job of one key must not wait for another key, so the queue has to look past blocked jobs. Testing each of them again in
--   every take() would cost time in proportion to the backlog of a stuck key. The transaction that settles a job cannot unblock
--   the next one either, because that job may be missing from its snapshot.
--
-- Design
--   Every job is prefetched with a hash of its key, and leased under the partition's lock if key_blockers() finds no earlier or
--   running job of that key. All jobs of a key but the first are marked is_blocked, which keeps them out of the index of
--   available jobs. A transaction that settles a job leaves the key in queue_changes, and the next holder of the lock corrects
--   the key's marks (mark_blocked_jobs()).
--
--   The search for a key's jobs starts at keyed_from. A key whose first job is running or in a backoff gets a floor of its own in
--   key_floors, so that keyed_from can move on without it. change_order() converts the rows when a queue becomes ordered or
--   unordered.
--
--   A partition stops prefetching at 10,000 undelivered jobs, because the monitoring views read all rows of queue_deliveries.
--
-- Invariants
--   * The order depends on key_blockers() alone. The marks only save work.
--   * A key with a blocked row also has a row that is not blocked, or a note in queue_changes.
--   * A leased row is never blocked.
--   * No blocked row is below the key_floor() of its key. While the position is_keyed, neither is any other row with a key.

-- key_blockers: returns a row if a job of an ordered queue must wait for another job of its key.
--
-- Arguments: _position  the queue's position; _order_key, _offset  of the job, which is not leased.
-- Tables:    queue_deliveries (read).
--
-- A job waits for every earlier one. It also waits for a later one that is running, which is possible after a redrive.
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.key_blockers(_position pgcursus_internal.queue_positions, _order_key bytea, _offset bigint)
RETURNS TABLE (first_offset bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT o.first_offset
    FROM pgcursus_internal.queue_deliveries o
   WHERE o.order_key = _order_key AND NOT o.is_blocked AND o.first_offset + 0 >= pgcursus_internal.key_floor(_position, _order_key)
     AND o.first_offset + 0 < _position.next_offset AND (o.first_offset < _offset OR o.leased_until IS NOT NULL)
   UNION ALL
  SELECT o.first_offset
    FROM pgcursus_internal.queue_deliveries o
   WHERE o.order_key = _order_key AND o.is_blocked AND o.first_offset + 0 >= pgcursus_internal.key_floor(_position, _order_key)
     AND o.first_offset + 0 < _offset
   LIMIT 1
$$;

-- mark_blocked_jobs: marks all jobs but the first of some keys as blocked, or none if the queue is no longer ordered.
--
-- Arguments: _position  the queue's position, with a keyed_from; _keys  order keys, which may repeat.
-- Returns:   the new position, which the caller must store.
-- Tables:    queue_deliveries, queue_changes (written).
--
-- In an ordered queue, it reads only the unmarked jobs of a key and the first marked one. If a job is locked, for example by
-- a cancellation that may roll back, its key is left for the next call. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.mark_blocked_jobs(
  _position pgcursus_internal.queue_positions, _keys bytea[], _is_ordered boolean)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _result record;
BEGIN
  WITH keys AS MATERIALIZED (
    SELECT DISTINCT k.order_key FROM unnest(_keys) AS k (order_key)
  ), jobs AS MATERIALIZED (
    SELECT k.order_key, j.*
      FROM keys k
     CROSS JOIN LATERAL (
        SELECT u.*, u.first_offset = min(u.first_offset) OVER () AS is_first
          FROM ((SELECT d.ctid, d.first_offset, d.is_blocked, d.leased_until
                   FROM queue_deliveries d
                  WHERE d.order_key = k.order_key AND d.is_blocked
                    AND d.first_offset + 0 >= key_floor(_position, k.order_key) AND d.first_offset + 0 < _position.next_offset
                  ORDER BY d.first_offset + 0
                  LIMIT CASE WHEN _is_ordered THEN 1 END)
                 UNION ALL
                SELECT d.ctid, d.first_offset, d.is_blocked, d.leased_until
                  FROM queue_deliveries d
                 WHERE _is_ordered AND d.order_key = k.order_key AND NOT d.is_blocked
                   AND d.first_offset + 0 >= key_floor(_position, k.order_key) AND d.first_offset + 0 < _position.next_offset) u) j
  ), wrong AS MATERIALIZED (
    SELECT j.* FROM jobs j WHERE j.is_blocked <> (_is_ordered AND NOT j.is_first) AND j.leased_until IS NULL
  ), corrected AS (
    UPDATE queue_deliveries d SET is_blocked = NOT d.is_blocked
     WHERE d.ctid = ANY (ARRAY(SELECT o.ctid
                                 FROM queue_deliveries o
                                WHERE o.ctid = ANY (ARRAY(SELECT w.ctid FROM wrong w))
                                  FOR UPDATE SKIP LOCKED))
    RETURNING d.first_offset, d.offsets, d.is_blocked, d.is_prefetched, d.available_at
  ), left_over AS (
    INSERT INTO queue_changes (log_id, partition, group_id, order_key)
    SELECT _position.log_id, _position.partition, _position.group_id, w.order_key
      FROM wrong w
     WHERE w.first_offset NOT IN (SELECT c.first_offset FROM corrected c)
  )
  SELECT coalesce(range_agg(c.offsets) FILTER (WHERE c.is_prefetched), '{}') AS prefetched_offsets,
         coalesce(range_agg(c.offsets) FILTER (WHERE NOT c.is_prefetched AND c.available_at = '-infinity'), '{}') AS returned_offsets,
         coalesce(range_agg(backoff_end(c.available_at)), '{}') AS backoff_ends,
         ARRAY(SELECT encode(k.order_key, 'hex') FROM keys k) AS changed_keys,
         (SELECT coalesce(jsonb_object_agg(encode(j.order_key, 'hex'), j.first_offset), '{}')
            FROM jobs j
           WHERE j.is_first AND j.first_offset < _position.keyed_from) AS key_floors
    INTO _result
    FROM corrected c
   WHERE NOT c.is_blocked;
  _position.prefetched_offsets := _position.prefetched_offsets + _result.prefetched_offsets;
  _position.returned_offsets := _position.returned_offsets + _result.returned_offsets;
  _position.backoff_ends := _position.backoff_ends + _result.backoff_ends;
  _position.key_floors := (_position.key_floors - _result.changed_keys) || _result.key_floors;
  RETURN _position;
END
$$;

-- change_order: converts the rows of a queue's partition after it has become ordered or unordered, or after a redrive.
--
-- Arguments: _position  the queue's position, after apply_queue_changes(); _is_ordered  from queue_policy().
-- Returns:   the new position, which the caller must store. If rows are locked or too many, another call is needed: an
--            ordered queue is then not yet is_keyed, and an unordered one still has a keyed_from.
-- Tables:    as add_order_keys() and mark_blocked_jobs().
--
-- The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.change_order(_position pgcursus_internal.queue_positions, _is_ordered boolean)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _keys bytea[];
  _key  record;
BEGIN
  IF _is_ordered THEN
    _position.keyed_from := coalesce(_position.keyed_from, _position.next_offset);
    _position := add_order_keys(_position);
    IF NOT _position.is_keyed THEN
      RETURN _position;
    END IF;
    -- While a queue is unordered, the floors apply only to its blocked rows.
    FOR _key IN SELECT d.order_key, min(d.first_offset) AS first_offset FROM deliveries_within(_position) d GROUP BY 1 ORDER BY 2 LOOP
      _position := with_key_floor(_position, _key.order_key, _key.first_offset);
      _keys := array_append(_keys, _key.order_key);
    END LOOP;
    RETURN mark_blocked_jobs(_position, _keys, _is_ordered);
  END IF;

  _position.is_keyed := false;
  _position := mark_blocked_jobs(_position, ARRAY(SELECT d.order_key FROM deliveries_within(_position) d WHERE d.is_blocked), _is_ordered);
  IF NOT EXISTS (SELECT FROM deliveries_within(_position) d WHERE d.is_blocked) THEN
    _position.keyed_from := NULL;
    _position.key_floors := '{}';
  END IF;
  RETURN _position;
END
$$;

-- raise_keyed_from: moves keyed_from of an ordered queue's position to the first job whose key is not in key_floors.
--
-- Returns:   the new position, which the caller stores.
-- Tables:    queue_deliveries (read).
--
-- A job that has been delivered may stay for long, and the searches of all other keys would begin at it. Its key therefore
-- gets a floor of its own, until mark_blocked_jobs() finds that it has caught up. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.raise_keyed_from(_position pgcursus_internal.queue_positions)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _first record;
BEGIN
  SELECT d.first_offset, d.is_prefetched, d.order_key INTO _first
    FROM queue_deliveries d
   WHERE d.log_id = _position.log_id AND d.partition = _position.partition AND d.group_id = _position.group_id
     AND d.first_offset >= _position.keyed_from AND d.first_offset < _position.next_offset
     AND NOT _position.key_floors ? encode(d.order_key, 'hex')
   ORDER BY d.first_offset
   LIMIT 1;
  IF NOT _first.is_prefetched THEN
    _position.keyed_from := _first.first_offset + 1;
    RETURN with_key_floor(_position, _first.order_key, _first.first_offset);
  END IF;
  _position.keyed_from := coalesce(_first.first_offset, _position.next_offset);
  RETURN _position;
END
$$;

-- order_key_of: returns the value that the jobs of one key share in an ordered queue's partition.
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

-- key_floor: returns an offset below which a key of an ordered queue has no row; NULL if no row can be blocked.
CREATE OR REPLACE FUNCTION pgcursus_internal.key_floor(_position pgcursus_internal.queue_positions, _order_key bytea)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT coalesce((_position.key_floors ->> encode(_order_key, 'hex'))::bigint, _position.keyed_from)
$$;

-- add_order_keys (private): gives each job of an ordered queue's partition a row of its own, with its order_key_of().
--
-- Arguments: _position  the queue's position, with a keyed_from.
-- Returns:   the new position. It is not is_keyed if rows without a key remain, because they are many or locked.
-- Tables:    as deliveries_within(), remove_delivery(), insert_delivery() and queued_jobs().
--
-- Such rows come from redrives, and from before the queue was ordered. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.add_order_keys(_position pgcursus_internal.queue_positions)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _unkeyed CONSTANT bigint[] := ARRAY(SELECT d.first_offset FROM deliveries_within(_position) d WHERE d.order_key IS NULL LIMIT 1000);
  _row     queue_deliveries;
  _offsets int8multirange;
  _key     bytea;
BEGIN
  FOR _row IN SELECT d.* FROM lock_deliveries(_position, _unkeyed) d LOOP
    PERFORM remove_delivery(_row);
    _offsets := _row.offsets;
    _row := without_record_copy(_row);
    _row.is_blocked := _row.leased_until IS NULL;  -- until mark_blocked_jobs() finds the first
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
  _position.is_keyed := NOT EXISTS (SELECT FROM deliveries_within(_position) d WHERE d.order_key IS NULL);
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
