-- Searching a queue's deliveries within its bounds.
--
-- Problem
--   No search may read a queue's whole range of queue_deliveries; queue/bounds.sql explains why. The planner must also choose
--   the right index although a session may have made its plan while the table was empty, when all indexes cost the same.
--
-- Design
--   deliveries_in() reads ranges of the primary key. available_in() and backoffs_in() read ranges of the partial index
--   queue_deliveries_available. The keys of that index are written with "+ 0". Without that, the primary key could serve the
--   same conditions, and a search for one available job would pass all leased and settled ones.
--
--   deliveries_within() combines them, and adds the notes from pending_changes(). It returns every row of the partition.
--
-- Invariants
--   * deliveries_within() returns each row exactly once, if the position and the rows come from the same snapshot.
--   * The SQL functions have no SET clause, so that PostgreSQL inlines them.

-- current_deliveries: returns all rows of queue_deliveries of a queue's partition, without passing those of settled jobs.
--
-- Arguments: _backlog_rows  as in deliveries_within().
-- Tables:    queue_positions (read), and as deliveries_within().
--
-- A queue without a position can have redriven jobs. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.current_deliveries(_group_id bigint, _log_id bigint, _partition int, _backlog_rows int DEFAULT NULL)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 10
AS $$
  SELECT d.*
    FROM (SELECT coalesce((SELECT q FROM pgcursus_internal.queue_position(_group_id, _log_id, _partition) q),
                          pgcursus_internal.first_queue_position(_group_id, _log_id, _partition, 0)) AS position
          OFFSET 0) p
   CROSS JOIN LATERAL pgcursus_internal.deliveries_within(p.position, _backlog_rows) d
$$;

-- deliveries_within: returns all rows of queue_deliveries of a queue's partition, by the bounds of its position.
--
-- Arguments: _position  as it is stored in the statement's snapshot, or as the holder of the partition's lock has changed it;
--            _backlog_rows  for each key, only so many of the rows whose key_state is backlog; NULL: all.
-- Tables:    queue_deliveries, queue_changes (read).
--
-- A blocked row is found by its key, which has a row that is not blocked, or a change. There is no SET clause, so that it
-- can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.deliveries_within(_position pgcursus_internal.queue_positions, _backlog_rows int DEFAULT NULL)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 10
AS $$
  WITH bounds AS MATERIALIZED (
    SELECT _position.returned_offsets + _position.next_returned_offsets
             + coalesce(range_agg(c.span) FILTER (WHERE c.available_at = '-infinity'), '{}') AS returned_offsets,
           _position.backoff_ends + coalesce(range_agg(pgcursus_internal.backoff_end(c.available_at)), '{}') AS backoff_ends,
           array_agg(c.order_key) FILTER (WHERE c.order_key IS NOT NULL) AS order_keys
      FROM pgcursus_internal.pending_changes(_position.group_id, _position.log_id, _position.partition, _position.changes_horizon) c
  ), unblocked AS NOT MATERIALIZED (
    SELECT d.*
      FROM pgcursus_internal.deliveries_in(_position, _position.leased_offsets + _position.prefetched_offsets + _position.next_prefetched_offsets) d
     WHERE (d.leased_until IS NOT NULL OR d.is_prefetched) AND NOT d.is_blocked
     UNION ALL
    SELECT d.* FROM bounds b, pgcursus_internal.available_in(_position, b.returned_offsets, false) d
     UNION ALL
    SELECT d.* FROM bounds b, pgcursus_internal.backoffs_in(_position, b.backoff_ends) d
  )
  SELECT u.* FROM unblocked u
   UNION ALL
  SELECT d.*
    FROM (SELECT u.order_key FROM unblocked u UNION SELECT unnest(b.order_keys) FROM bounds b) k
   CROSS JOIN LATERAL (SELECT unnest('{blocked,backlog}'::pgcursus_internal.key_state[]) WHERE k.order_key IS NOT NULL) AS s (state)
   CROSS JOIN LATERAL (
      SELECT o.*
        FROM pgcursus_internal.queue_deliveries o
       WHERE o.order_key = k.order_key AND pgcursus_internal.key_state_of(o.is_blocked, o.is_prefetched, o.available_at) = s.state
         AND o.first_offset + 0 >= pgcursus_internal.key_floor(_position, k.order_key) AND o.first_offset + 0 < _position.next_offset
       ORDER BY o.first_offset + 0
       LIMIT CASE s.state WHEN 'backlog' THEN _backlog_rows END) d
   WHERE _position.keyed_from IS NOT NULL
$$;

-- deliveries_in: returns the rows of queue_deliveries that begin at some offsets of a queue's partition.
--
-- Tables:    queue_deliveries (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.deliveries_in(_position pgcursus_internal.queue_positions, _offsets int8multirange)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT d.*
    FROM unnest(_offsets) AS u (r)
   CROSS JOIN LATERAL (
      SELECT o.*
        FROM pgcursus_internal.queue_deliveries o
       WHERE o.log_id = _position.log_id AND o.partition = _position.partition AND o.group_id = _position.group_id
         AND o.first_offset >= lower(u.r) AND o.first_offset < upper(u.r)
      OFFSET 0) d  -- one scan for each range
$$;

-- available_in: returns the prefetched or the returned rows of queue_deliveries that begin at some offsets, in that order.
--
-- Tables:    queue_deliveries (read).
--
-- It omits the rows that are blocked or have a backoff. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.available_in(
  _position pgcursus_internal.queue_positions, _offsets int8multirange, _is_prefetched boolean)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT d.*
    FROM unnest(_offsets) AS u (r)
   CROSS JOIN LATERAL (
      SELECT o.*
        FROM pgcursus_internal.queue_deliveries o
       WHERE o.log_id + 0 = _position.log_id AND o.partition + 0 = _position.partition AND o.group_id + 0 = _position.group_id
         AND o.leased_until IS NULL AND NOT o.is_blocked AND o.is_prefetched = _is_prefetched
         AND o.available_at = '-infinity' AND o.first_offset + 0 >= lower(u.r) AND o.first_offset + 0 < upper(u.r)
       ORDER BY o.first_offset + 0) d
$$;

-- backoffs_in: returns the rows of queue_deliveries that are not blocked and whose backoff ends at some times, in that order.
--
-- Tables:    queue_deliveries (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.backoffs_in(_position pgcursus_internal.queue_positions, _times tstzmultirange)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT d.*
    FROM unnest(_times) AS u (r)
   CROSS JOIN LATERAL (
      SELECT o.*
        FROM pgcursus_internal.queue_deliveries o
       WHERE o.log_id + 0 = _position.log_id AND o.partition + 0 = _position.partition AND o.group_id + 0 = _position.group_id
         AND o.leased_until IS NULL AND NOT o.is_blocked AND NOT o.is_prefetched AND o.available_at BETWEEN lower(u.r) AND upper(u.r)
       ORDER BY o.available_at) d
$$;

-- pending_changes: returns a queue's rows of queue_changes in a partition.
--
-- Arguments: _horizon  changes_horizon of its position, or NULL.
-- Returns:   row_id  the row's ctid.
-- Tables:    queue_changes (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.pending_changes(
  _group_id bigint, _log_id bigint, _partition int, _horizon pgcursus_internal.commit_horizon)
RETURNS TABLE (row_id tid, span int8range, available_at timestamptz, order_key bytea, backlog_change int)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT c.*
    FROM pgcursus_internal.unseen_xids(_horizon) x
   CROSS JOIN LATERAL (
      SELECT o.ctid, o.span, o.available_at, o.order_key, o.backlog_change
        FROM pgcursus_internal.queue_changes o
       WHERE o.log_id = _log_id AND o.partition = _partition AND o.group_id = _group_id AND o.xid BETWEEN x.first_xid AND x.last_xid
      OFFSET 0) c
$$;

-- recent_changes: as pending_changes(), without those of the transactions that were open at the horizon. It is cheaper.
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.recent_changes(
  _group_id bigint, _log_id bigint, _partition int, _horizon pgcursus_internal.commit_horizon)
RETURNS SETOF pgcursus_internal.queue_changes
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT c.*
    FROM pgcursus_internal.queue_changes c
   WHERE c.log_id = _log_id AND c.partition = _partition AND c.group_id = _group_id
     AND c.xid >= pgcursus_internal.first_unseen_xid(_horizon)
$$;

-- reason_of_changes: returns the reason that pending_changes() give in queue_work(); NULL if there are none.
--
-- Only a job that is available gives its partition priority. Otherwise a worker that retries a job of each delivery, or
-- acknowledges one in a keyed queue, would never leave the partition.
CREATE OR REPLACE FUNCTION pgcursus_internal.reason_of_changes(
  _group_id bigint, _log_id bigint, _partition int, _horizon pgcursus_internal.commit_horizon, _now timestamptz)
RETURNS pgcursus_internal.work_reason
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT CASE WHEN min(c.available_at) <= _now THEN 'redeliveries'::work_reason WHEN count(*) > 0 THEN 'changes' END
            FROM pending_changes(_group_id, _log_id, _partition, _horizon) c);
END
$$;

-- lock_deliveries: locks and returns some rows of queue_deliveries, except those that another transaction has locked.
--
-- Arguments: _position  the queue's position; _first_offsets  of the rows.
-- Tables:    queue_deliveries (locked).
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_deliveries(_position pgcursus_internal.queue_positions, _first_offsets bigint[])
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN QUERY
  SELECT d.*
    FROM unnest(_first_offsets) AS u (first_offset)
   CROSS JOIN LATERAL (  -- one lookup for each, whatever the statistics
      SELECT o.*
        FROM queue_deliveries o
       WHERE o.log_id = _position.log_id AND o.partition = _position.partition AND o.group_id = _position.group_id
         AND o.first_offset = u.first_offset
         FOR UPDATE SKIP LOCKED) d;
END
$$;
