-- Rounds: how a keyed queue lets its keys take turns, and finds the keys behind a backlog.
--
-- Problem
--   The obvious order is that of the offsets. But when a job of a long backlog ends, the next job of that key has the lowest
--   offset again. Unless the queue has more workers than the key may use, no other key gets a turn.
--
--   The obvious search reads the log only when no known job may run. That never happens while the key has a free slot. And a
--   row for each job of the backlog costs as much as publishing it, before the first job of another key is found.
--
-- Design
--   Jobs are delivered in rounds. A round has the jobs that were not blocked when it began, in the order of their offsets. A job
--   that is unblocked later goes into the bounds of the next round. Each round reads a limited part of the log ahead, so the search
--   advances whatever the workers do. A round of many keys is long, so each of its deliveries also does; see widen_round().
--
--   Consecutive blocked jobs of one key share a row, from which mark_blocked_jobs() splits the first. Passing a backlog therefore
--   costs little more than reading its keys. Backlogs that are interleaved need a row for each job.
--
-- Invariants
--   * Rounds decide only the order. A bound that is too wide lets a job run a round early.
--   * Only a blocked row of a keyed queue has several jobs, and no worker has received them.

-- start_round: begins the next round of a keyed queue's partition.
--
-- Arguments: _position  the queue's position; _end  as in partition_work.
-- Returns:   the new position, which the caller must store.
-- Tables:    as read_ahead().
--
-- The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.start_round(_position pgcursus_internal.queue_positions, _end bigint)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  _position.prefetched_offsets := _position.prefetched_offsets + _position.next_prefetched_offsets;
  _position.returned_offsets := _position.returned_offsets + _position.next_returned_offsets;
  _position.next_prefetched_offsets := '{}';
  _position.next_returned_offsets := '{}';
  _position.found_in_round := 0;
  RETURN read_ahead(_position, _end, round_rows());
END
$$;

-- widen_round: adds jobs from the log to the current round, before a delivery of _max_count jobs.
--
-- Arguments, result, tables and lock: as start_round().
--
-- The last part of the log is left to the next round, so that a stream of new keys cannot keep this one from ending.
CREATE OR REPLACE FUNCTION pgcursus_internal.widen_round(_position pgcursus_internal.queue_positions, _end bigint, _max_count bigint)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _rows_per_job CONSTANT int := 100;
BEGIN
  IF _end - _position.next_offset < round_rows() THEN
    RETURN _position;
  END IF;
  RETURN read_ahead(_position, _end, least(_rows_per_job * _max_count, keyed_step_jobs())::int);
END
$$;

-- round_rows: the number of jobs that read_ahead() reads at a time, and the budget of start_round().
CREATE OR REPLACE FUNCTION pgcursus_internal.round_rows()
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN 1000;

-- rows_of_key: divides the jobs of one key among rows of queue_deliveries.
--
-- Arguments: _active  how many of the first jobs are not blocked.
-- Returns:   a row for each of those, and one for each range of the others.
CREATE OR REPLACE FUNCTION pgcursus_internal.rows_of_key(_offsets int8multirange, _active bigint)
RETURNS TABLE (offsets int8multirange, is_blocked boolean)
LANGUAGE plpgsql IMMUTABLE ROWS 1
AS $$
BEGIN
  is_blocked := false;
  WHILE _active > 0 AND NOT isempty(_offsets) LOOP
    offsets := first_offset_of(_offsets);
    _offsets := _offsets - offsets;
    _active := _active - 1;
    RETURN NEXT;
  END LOOP;
  IF NOT isempty(_offsets) THEN
    RETURN QUERY SELECT int8multirange(unnest(_offsets)), true;
  END IF;
END
$$;

-- first_offset_of: returns the set that has only the first of some offsets.
CREATE OR REPLACE FUNCTION pgcursus_internal.first_offset_of(_offsets int8multirange)
RETURNS int8multirange
LANGUAGE sql IMMUTABLE
AS $$
  SELECT int8multirange(int8range(lower(_offsets), lower(_offsets) + 1))
$$;

-- read_ahead (private): prefetches jobs, round_rows() at a time, until that has cost about _budget rows.
--
-- Returns:   the new position.
-- Tables:    as claim_next_jobs() and prefetch_keyed_jobs().
CREATE OR REPLACE FUNCTION pgcursus_internal.read_ahead(_position pgcursus_internal.queue_positions, _end bigint, _budget int)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _chunk_bytes CONSTANT int := 268435456;  -- of the records, of which only the keys are read
  _chunk_cost  CONSTANT int := 20;         -- in rows, so that a round passes up to 50,000 jobs of one key
  _max_found   CONSTANT int := 2000;       -- in a round; more keys than that run in the order of the log
  _seen        record;
  _prefetched  record;
BEGIN
  WHILE _position.next_offset < _end AND _budget > 0 AND _position.found_in_round < _max_found LOOP
    _seen := claim_next_jobs(_position.group_id, _position.log_id, _position.partition, _position.next_offset, _end, round_rows(), _chunk_bytes);
    EXIT WHEN _seen.next_offset <= _position.next_offset;  -- an open transaction or cancellation is in the way
    _prefetched := prefetch_keyed_jobs(_position, _seen.offsets);
    _position.next_offset := _seen.next_offset;
    _position.prefetched_offsets := _position.prefetched_offsets + _prefetched.active;
    _position.found_in_round := _position.found_in_round + count_offsets(_prefetched.active)::int;
    _position.backlog_count := _position.backlog_count + count_offsets(_seen.offsets - _prefetched.active);
    _position.widest_row := greatest(_position.widest_row, _prefetched.widest_row);
    _budget := _budget - _prefetched.row_count - _chunk_cost;
  END LOOP;
  RETURN _position;
END
$$;

-- prefetch_keyed_jobs (private): gives some new jobs their rows of queue_deliveries, with their order keys and marks.
--
-- Arguments: _position  the queue's position, before the jobs; _offsets  from next_jobs().
-- Returns:   active  the jobs that are not blocked; row_count, widest_row  of the new rows.
-- Tables:    queue_deliveries (written), and as batch_slices() and jobs_ahead().
CREATE OR REPLACE FUNCTION pgcursus_internal.prefetch_keyed_jobs(
  _position pgcursus_internal.queue_positions, _offsets int8multirange, OUT active int8multirange, OUT row_count int, OUT widest_row bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
BEGIN
  WITH keys AS MATERIALIZED (
    SELECT order_key_of(_position.group_id, _position.log_id, _position.partition, min(o.record_offset), r.key) AS order_key,
           range_agg(int8range(o.record_offset, o.record_offset + 1)) AS offsets, max(r.byte_count) AS byte_count
      FROM (SELECT s.base_offset, s.byte_count / nullif(s.record_count, 0) AS byte_count, generate_series(s.low, s.high) AS n,
                   unnest(s.offset_deltas[s.low:s.high]) AS offset_delta, unnest(s.keys[s.low:s.high]) AS key
              FROM batch_slices(_position.log_id, _position.partition, _offsets) s) r
     CROSS JOIN LATERAL (SELECT r.base_offset + coalesce(r.offset_delta, r.n - 1)) AS o (record_offset)
     WHERE _offsets @> o.record_offset
     GROUP BY r.key, CASE WHEN r.key IS NULL THEN o.record_offset END
  ), inserted AS (
    INSERT INTO queue_deliveries AS d (
      log_id, partition, group_id, first_offset, delivery_count, offsets, is_prefetched, byte_count, order_key, is_blocked)
    SELECT _position.log_id, _position.partition, _position.group_id, lower(r.offsets), 0, r.offsets, true, k.byte_count, k.order_key,
           r.is_blocked
      FROM keys k, jobs_ahead(_position, k.order_key, lower(k.offsets)) a, rows_of_key(k.offsets, _position.key_limit - a.job_count) r
     ORDER BY lower(r.offsets)
    RETURNING d.offsets, d.is_blocked
  )
  SELECT coalesce(range_agg(i.offsets) FILTER (WHERE NOT i.is_blocked), '{}'), count(*)::int, max(upper(i.offsets) - lower(i.offsets))
    INTO active, row_count, widest_row
    FROM inserted i;
END
$$;
