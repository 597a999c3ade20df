-- The bounds of a queue: where its unsettled jobs can be, and how that is kept true.
--
-- Problem
--   A job that has been delivered is in a row of queue_deliveries until it is settled: acknowledged, dead or cancelled. A row can
--   have several jobs, and is split if they get different outcomes. A few jobs get a row before their delivery, and are then
--   "prefetched". Every take() has to find the rows that are available, and the leases that have expired.
--
--   The obvious search reads the queue's range of an index. While any session holds an old snapshot, the index keeps the entry
--   of every settled job, and each take() passes all of them. A queue with 1,000 jobs a second would stall within minutes of
--   the start of a pg_dump.
--
--   The obvious repair is to start at the oldest unsettled job. That fails twice. One job with a long lease or backoff keeps the
--   start in place. And a worker's transaction can return a job below the start, and commit after the start has moved.
--
-- Design
--   The queue's position in a partition (queue_positions) has a bound for each state of a row. A bound is a set of ranges, so
--   one slow job costs one range. Searches read only within the bounds (queue/bounds_search.sql).
--
--     the row is                              its bound
--     leased                                  leased_offsets; next_expiry says when to look for expired leases
--     prefetched                              prefetched_offsets; unless the queue is keyed, also leased_offsets
--     returned: released, expired, redriven   returned_offsets
--     in a backoff                            backoff_ends, a set of times
--     blocked by other jobs of its key        keyed_from and key_floors; see queue/ordering.sql
--     unblocked during this round             next_prefetched_offsets or next_returned_offsets; see queue/key_rounds.sql
--
--   A bound that is too wide costs time. A bound that is too narrow hides a job for ever, without an error. Three rules prevent
--   that:
--
--     1. Only the holder of the partition's lock writes the position. It widens the bounds in the transaction in which it
--        leases, prefetches, expires or unblocks a row (with_leases(), check_leases()).
--     2. A worker that reports an outcome does not have that lock, and must not wait for it. If it returns a job, it also inserts a
--        note into queue_changes, in the same transaction (insert_delivery()). Readers add the notes to the bounds.
--        apply_queue_changes() later deletes the notes and widens the bounds, again in one transaction. It finds the notes by
--        their transaction IDs, as the relay finds late commits.
--     3. Tightening a bound keeps every row of its state that the holder can see (tighten_bounds(), trim_available()).
--
--   These suffice because of what one snapshot can show. Suppose that worker W returns a leased job while the lock's holder
--   tightens the bounds. If W has not committed, the holder sees the leased row, and keeps it in leased_offsets. If W has
--   committed, the holder drops the offset from leased_offsets, but W's note has committed with the returned row. In both
--   cases, and if W rolls back, the row is within a bound or has a note. A worker without the lock never makes a row leased or
--   prefetched outside the bound that already covers it: it only splits or extends a leased row, or leases a prefetched
--   one that is in leased_offsets already (queue/windows.sql). None of the three rules depends on a clock.
--
--   These costs still grow under an old snapshot:
--
--     * Each extend(), retry or postponement of one job leaves an index entry at that job's offset.
--     * The bounds have a limited number of ranges (limit_ranges()) and of key_floors. Beyond that, they include settled jobs.
--     * When the oldest unsettled job finishes, one call moves rows_from past the jobs that have finished since. In a keyed
--       queue, a redriven or retried job likewise passes the later jobs of its key. So do the other jobs of a key while one of
--       them is running.
--     * A cancelled backoff can stay within backoff_ends until its end. Only the views and the metrics read that far.
--
--   If the clock is set back, after_clock_step() discards the times that the position has planned.
--
-- Invariants
--   * Every row of queue_deliveries is within the bound of its state, or has a note beyond changes_horizon that covers it.
--   * Once its note is applied, a row is below next_offset, where the undelivered jobs begin, and spans at most widest_row
--     offsets. Unless it is a redriven dead letter, it is at or above rows_from.
--   * No lease expires before next_expiry, unless check_leases() is going to run again within a second.
--
--   queue_violations() in queue/invariants.sql verifies them.

-- check_leases: makes the jobs of a partition whose leases have expired available again.
--
-- Arguments: _position  the queue's position.
-- Returns:   the new position. The caller must pass it to apply_queue_changes(), and store it.
-- Tables:    queue_deliveries (written), and as tighten_bounds().
--
-- tighten_bounds() sees every lease, but does not run at every check if there are many. The checks in between read the
-- index from next_expiry on. They can miss a lease that is not committed yet, so they follow each other within
-- a second until tighten_bounds() has run. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_leases(_position pgcursus_internal.queue_positions)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now       CONSTANT timestamptz := clock_timestamp();
  _soon      CONSTANT timestamptz := _now + lease_check_interval();
  _tightened record;
  _expired   bigint[];  -- first_offset of each row
  _returned  record;
BEGIN
  _position.moved_at := _now;  -- store_queue_position() notices if the clock is set back from here on
  IF _position.tighten_after <= 0 OR _position.tighten_at < _now THEN
    _tightened := tighten_bounds(_position, _now);
    _position := _tightened.new_position;
    _expired := _tightened.expired;
  ELSE
    WITH leases AS NOT MATERIALIZED (
      SELECT d.first_offset, d.leased_until
        FROM queue_deliveries d
       WHERE d.log_id = _position.log_id AND d.partition = _position.partition AND d.group_id = _position.group_id
         AND isfinite(d.leased_until)
    )
    SELECT nullif(ARRAY(SELECT l.first_offset FROM leases l WHERE l.leased_until BETWEEN _position.next_expiry AND _now
                         ORDER BY l.leased_until), '{}'),
           coalesce((SELECT l.leased_until FROM leases l WHERE l.leased_until > _now AND l.leased_until < _soon
                      ORDER BY l.leased_until LIMIT 1), _soon)
      INTO _expired, _position.next_expiry;
  END IF;
  IF _expired IS NULL THEN
    RETURN _position;
  END IF;

  WITH expired AS (
    UPDATE queue_deliveries d SET leased_until = nullif(greatest(lease_end(d), _now), _now)
     WHERE d.ctid = ANY (ARRAY(
             SELECT (SELECT o.ctid
                       FROM queue_deliveries o
                      WHERE o.log_id = _position.log_id AND o.partition = _position.partition AND o.group_id = _position.group_id
                        AND o.first_offset = u.first_offset AND o.leased_until <= _now
                        FOR UPDATE SKIP LOCKED)
               FROM unnest(_expired) AS u (first_offset)))
    RETURNING delivery_span(d.first_offset, d.offsets) AS span, d.leased_until
  )
  SELECT coalesce(range_agg(e.span), '{}') AS offsets, count(*) AS row_count INTO _returned FROM expired e WHERE e.leased_until IS NULL;
  _position.returned_offsets := _position.returned_offsets + _returned.offsets;
  IF _returned.row_count < cardinality(_expired) THEN  -- a row is extended, or the transaction that is acknowledging it may roll back
    _position.next_expiry := least(_position.next_expiry, _soon);
    _position.tighten_at := least(_position.tighten_at, _soon);
  END IF;
  RETURN _position;
END
$$;

-- apply_queue_changes: deletes a queue's rows of queue_changes in a partition, and widens its bounds to include them.
--
-- Arguments: _position  the queue's position.
-- Returns:   the new position, which the caller must store.
-- Tables:    queue_changes (written), and as mark_blocked_jobs().
--
-- The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.apply_queue_changes(_position pgcursus_internal.queue_positions)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _changes record;
BEGIN
  WITH changes AS (
    DELETE FROM queue_changes c
     WHERE c.ctid = ANY (ARRAY(SELECT p.row_id
                                 FROM pending_changes(_position.group_id, _position.log_id, _position.partition,
                                                      _position.changes_horizon) p))
    RETURNING c.*
  )
  SELECT (SELECT h FROM current_commit_horizon() h) AS horizon,
         max(upper(c.span)) AS end_offset, max(upper(c.span) - lower(c.span)) AS widest_row,
         coalesce(range_agg(c.span) FILTER (WHERE c.available_at = '-infinity'), '{}') AS returned_offsets,
         coalesce(range_agg(backoff_end(c.available_at)), '{}') AS backoff_ends,
         array_agg(c.order_key) FILTER (WHERE c.order_key IS NOT NULL) AS order_keys, coalesce(sum(c.backlog_change), 0) AS backlog_change
    INTO _changes
    FROM changes c;
  _position.changes_horizon := _changes.horizon;
  -- A redriven job can be anywhere below the log start offset, even where the queue has not been.
  _position.next_offset := greatest(_position.next_offset, _changes.end_offset);
  _position.widest_row := greatest(_position.widest_row, _changes.widest_row);
  _position.returned_offsets := _position.returned_offsets + _changes.returned_offsets;
  _position.backoff_ends := _position.backoff_ends + _changes.backoff_ends;
  _position.backlog_count := _position.backlog_count + _changes.backlog_change;
  IF _changes.order_keys IS NOT NULL AND _position.keyed_from IS NOT NULL THEN
    -- Without a limit, change_key_limit() releases the jobs, and a key needs only one that is not blocked.
    RETURN mark_blocked_jobs(_position, _changes.order_keys, CASE WHEN _position.key_limit IS NULL THEN 0 ELSE keyed_step_jobs() END);
  END IF;
  RETURN _position;
END
$$;

-- with_leases: returns a position whose bounds include jobs that have just been leased until a time.
--
-- Searches go by first_offset. That of a new row is among _offsets, and so are those of the rows into which it is split.
CREATE OR REPLACE FUNCTION pgcursus_internal.with_leases(
  _position pgcursus_internal.queue_positions, _offsets int8multirange, _until timestamptz)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  _position.leased_offsets := _position.leased_offsets + _offsets;
  _position.next_expiry := least(_position.next_expiry, _until);
  _position.tighten_after := _position.tighten_after - count_offsets(_offsets);
  RETURN _position;
END
$$;

-- insert_delivery: inserts a row of queue_deliveries that replaces a deleted one.
--
-- Tables:    queue_deliveries, queue_changes (written).
--
-- It needs no lock on the partition. A leased or prefetched row is within the bounds of the deleted one, which had the same
-- state. For a returned or blocked row, queue_changes tells the next worker.
CREATE OR REPLACE FUNCTION pgcursus_internal.insert_delivery(_row pgcursus_internal.queue_deliveries)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  INSERT INTO queue_deliveries VALUES (_row.*);
  IF _row.is_blocked THEN
    INSERT INTO queue_changes (log_id, partition, group_id, order_key, backlog_change)
    VALUES (_row.log_id, _row.partition, _row.group_id, _row.order_key, backlog_jobs(_row));
  ELSIF _row.leased_until IS NULL AND NOT _row.is_prefetched THEN
    INSERT INTO queue_changes (log_id, partition, group_id, span, available_at)
    VALUES (_row.log_id, _row.partition, _row.group_id, delivery_span(_row.first_offset, _row.offsets), _row.available_at);
  END IF;
END
$$;

-- remove_delivery: deletes a row of queue_deliveries that the caller has locked.
--
-- Tables:    queue_deliveries, queue_changes (written).
--
-- In a keyed queue, the next job of the key would stay blocked without the row in queue_changes. The caller cannot
-- unblock that job itself: its snapshot may not have it, and it does not hold the partition's lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_delivery(_row pgcursus_internal.queue_deliveries)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  DELETE FROM queue_deliveries d
   WHERE d.log_id = _row.log_id AND d.partition = _row.partition AND d.group_id = _row.group_id AND d.first_offset = _row.first_offset;
  IF _row.order_key IS NOT NULL THEN
    INSERT INTO queue_changes (log_id, partition, group_id, order_key, backlog_change)
    VALUES (_row.log_id, _row.partition, _row.group_id, _row.order_key, -backlog_jobs(_row));
  END IF;
END
$$;

-- trim_available: returns prefetched_offsets or returned_offsets of a position, without the delivered jobs at their start.
--
-- Arguments: _offsets  one of the two, as _is_prefetched says.
-- Tables:    queue_deliveries (read).
--
-- The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_available(
  _position pgcursus_internal.queue_positions, _offsets int8multirange, _is_prefetched boolean)
RETURNS int8multirange
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_rows CONSTANT int := trim_lookahead();
BEGIN
  RETURN (SELECT coalesce(range_agg(f.span), '{}')
                 + CASE WHEN count(*) < _max_rows THEN '{}' ELSE _offsets * multirange(int8range(max(upper(f.span)), NULL)) END
            FROM (SELECT delivery_span(d.first_offset, d.offsets) AS span
                    FROM available_in(_position, _offsets, _is_prefetched) d
                   LIMIT _max_rows) f);
END
$$;

-- trim_backoff_ends: as trim_available(), for backoff_ends of a position.
--
-- Tables:    queue_deliveries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_backoff_ends(_position pgcursus_internal.queue_positions)
RETURNS tstzmultirange
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_rows CONSTANT int := trim_lookahead();
BEGIN
  RETURN (SELECT coalesce(range_agg(backoff_end(f.available_at)), '{}')
                 + CASE WHEN count(*) < _max_rows THEN '{}'
                        ELSE _position.backoff_ends * multirange(tstzrange(max(f.available_at), NULL)) END
            FROM (SELECT d.available_at FROM backoffs_in(_position, _position.backoff_ends) d LIMIT _max_rows) f);
END
$$;

-- first_delivery_offset: returns first_offset of a queue's first row from rows_from on, or next_offset if it has none.
--
-- Tables:    queue_deliveries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.first_delivery_offset(_position pgcursus_internal.queue_positions)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN coalesce((SELECT d.first_offset
                     FROM queue_deliveries d
                    WHERE d.log_id = _position.log_id AND d.partition = _position.partition AND d.group_id = _position.group_id
                      AND d.first_offset >= _position.rows_from AND d.first_offset < _position.next_offset
                    ORDER BY d.first_offset
                    LIMIT 1), _position.next_offset);
END
$$;

-- backoff_end: returns available_at of a row as an element of backoff_ends; an empty range if the row has no backoff.
CREATE OR REPLACE FUNCTION pgcursus_internal.backoff_end(_available_at timestamptz)
RETURNS tstzrange
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _available_at > '-infinity' THEN tstzrange(_available_at, _available_at, '[]') ELSE 'empty' END
$$;

-- delivery_span: returns the offsets that a row of queue_deliveries covers. The rows into which it is split stay within them.
CREATE OR REPLACE FUNCTION pgcursus_internal.delivery_span(_first_offset bigint, _offsets int8multirange)
RETURNS int8range
LANGUAGE sql IMMUTABLE
AS $$
  SELECT int8range(_first_offset, upper(_offsets))
$$;

-- count_offsets: returns the number of offsets in a bounded multirange.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_offsets(_offsets int8multirange)
RETURNS bigint
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE
AS $$
BEGIN
  IF _offsets = multirange(range_merge(_offsets)) THEN  -- without gaps, no query is needed
    RETURN coalesce(upper(_offsets) - lower(_offsets), 0);
  END IF;
  RETURN (SELECT coalesce(sum(upper(r) - lower(r)), 0)::bigint FROM unnest(_offsets) AS u (r));
END
$$;

-- backlog_jobs: returns the number of jobs that a row of queue_deliveries adds to its position's backlog_count.
CREATE OR REPLACE FUNCTION pgcursus_internal.backlog_jobs(_row pgcursus_internal.queue_deliveries)
RETURNS int
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _row.is_blocked AND _row.is_prefetched THEN pgcursus_internal.count_offsets(_row.offsets)::int ELSE 0 END
$$;

-- lease_check_interval: how soon check_leases() runs again if it may have missed a lease that is locked or not committed yet.
CREATE OR REPLACE FUNCTION pgcursus_internal.lease_check_interval()
RETURNS interval
LANGUAGE sql IMMUTABLE
RETURN interval '1 second';

-- tighten_bounds (private): removes the settled jobs from the bounds of a queue's position.
--
-- Returns:   new_position  with the next_expiry of the leases that end after _now;
--            expired       first_offset of the other leased rows; NULL if there are none.
-- Tables:    queue_deliveries (read).
--
-- A row that an open transaction has changed is still visible as it was, so it stays within the bounds. If that
-- transaction has returned it, its note covers the row from the commit on.
--
-- Each run rereads all N leased rows. If N is small, every check of the leases runs it. Otherwise, to keep the cost per job
-- constant, the next run waits for N more jobs or for N milliseconds, whichever comes first.
CREATE OR REPLACE FUNCTION pgcursus_internal.tighten_bounds(
  _position pgcursus_internal.queue_positions, _now timestamptz,
  OUT new_position pgcursus_internal.queue_positions, OUT expired bigint[])
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _min_jobs     CONSTANT int := 16;     -- between two runs, to spread the cost of starting the query
  _few_rows     CONSTANT int := 256;    -- so many cost too little to wait
  _max_ranges   CONSTANT int := 128;    -- of leased_offsets, which every change of the position writes
  _max_pause_ms CONSTANT int := 60000;
  _leases       record;
  _cost         bigint;
BEGIN
  SELECT coalesce(range_agg(delivery_span(d.first_offset, d.offsets)), '{}') AS offsets,
         count(d.leased_until) AS row_count, bool_or(d.is_prefetched) AS has_window,
         coalesce(max(upper(d.offsets) - d.first_offset), 1) AS widest_row,
         min(d.leased_until) FILTER (WHERE d.leased_until > _now) AS next_expiry,
         array_agg(d.first_offset) FILTER (WHERE d.leased_until <= _now) AS expired
    INTO _leases
    FROM deliveries_in(_position, _position.leased_offsets) d
   WHERE d.leased_until IS NOT NULL OR (d.is_prefetched AND d.order_key IS NULL);
  _position.leased_offsets := limit_ranges(_leases.offsets, _max_ranges);
  _position.rows_from := first_delivery_offset(_position);
  IF NOT isempty(_position.backoff_ends) THEN  -- for the jobs that were cancelled
    _position.backoff_ends := trim_backoff_ends(_position);
  END IF;
  IF isempty(_position.returned_offsets) AND isempty(_position.backoff_ends) AND _position.keyed_from IS NULL THEN
    _position.widest_row := _leases.widest_row;
  END IF;

  _cost := _leases.row_count + count_offsets(_position.leased_offsets - _leases.offsets);
  _position.tighten_after := _min_jobs + _cost;
  _position.tighten_at := CASE WHEN _cost > _few_rows THEN _now + least(_cost, _max_pause_ms) * interval '1 millisecond' ELSE '-infinity' END;
  _position.next_expiry := least(
    _leases.next_expiry,
    nullif(_position.tighten_at, '-infinity'),
    -- The jobs of a window are leased without the partition's lock, so leases of any length may not be visible yet.
    CASE WHEN _leases.has_window THEN _now + lease_check_interval() END,
    'infinity');
  new_position := _position;
  expired := _leases.expired;
END
$$;

-- trim_lookahead (private): the number of remaining rows that trim_available() and trim_backoff_ends() look at. A few rows that
-- other transactions have locked then do not keep the ranges behind them.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_lookahead()
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN 8;
