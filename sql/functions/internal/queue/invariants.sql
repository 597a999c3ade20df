-- The invariants of a queue's deliveries and bounds, as a query.
--
-- Problem
--   A bound that is too narrow hides a job without an error (queue/bounds.sql). A test that only waits for the job notices that
--   much later, if at all, and cannot tell which step was wrong.
--
-- Design
--   queue_faults() reads all rows without using a bound, and compares them with the positions. No hot path calls it.
--
--   A row of queue_deliveries is in one of these states:
--
--     state       leased_until  is_prefetched  available_at  delivery_count
--     prefetched  NULL          true           -infinity     0
--     leased      a time        false          any           1 or more
--     returned    NULL          false          -infinity     any
--     backoff     NULL          false          a time        any
--
--   In a keyed queue, a row in any state but `leased` can also be blocked.
--
-- Invariants
--   * The rules hold in every snapshot, so the functions take no lock.

-- queue_violations: verifies the invariants of queue/bounds.sql and queue/ordering.sql, and the states of the deliveries.
--
-- Returns:   as invariant_violations().
-- Tables:    group_definitions, topic_definitions (read), and as queue_faults().
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_violations()
RETURNS TABLE (invariant text, object text)
LANGUAGE sql STABLE
AS $$
  SELECT f.invariant,
         concat(format('queue "%s" in partition %s of topic "%s"', g.name, f.partition, t.name), ', offset ' || f.first_offset)
    FROM pgcursus_internal.queue_faults() f
    JOIN pgcursus_internal.group_definitions g USING (group_id)  -- the rows of a deleted queue or topic are removed later
    JOIN pgcursus_internal.topic_definitions t USING (log_id)
$$;

-- rebuild_queue_bounds: widens each position that hides one of its rows, for after_restore().
--
-- Tables:    queue_positions, queue_changes (written), and as queue_faults().
--
-- A bound that is too wide is always correct, and the next check of the leases tightens it. The function therefore needs no
-- partition's lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.rebuild_queue_bounds()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  WITH faulty AS MATERIALIZED (
    SELECT DISTINCT f.log_id, f.partition, f.group_id FROM queue_faults() f
  ), notes AS (  -- mark_blocked_jobs() corrects the marks of each key
    INSERT INTO queue_changes (log_id, partition, group_id, order_key)
    SELECT DISTINCT d.log_id, d.partition, d.group_id, d.order_key
      FROM faulty f JOIN queue_deliveries d USING (log_id, partition, group_id)
     WHERE d.is_blocked
  ), found AS (
    SELECT f.log_id, f.partition, f.group_id, min(d.first_offset) AS first_offset, max(upper(d.offsets)) AS end_offset,
           max(upper(d.offsets) - d.first_offset) AS widest_row, bool_or(d.order_key IS NOT NULL) AS has_keys,
           coalesce(range_agg(delivery_span(d.first_offset, d.offsets)) FILTER (WHERE d.offsets IS NOT NULL), '{}') AS offsets,
           coalesce(range_agg(backoff_end(d.available_at)), '{}') AS backoff_ends
      FROM faulty f LEFT JOIN queue_deliveries d USING (log_id, partition, group_id)
     GROUP BY f.log_id, f.partition, f.group_id
  )
  UPDATE queue_positions q
     SET leased_offsets = q.leased_offsets + f.offsets, prefetched_offsets = q.prefetched_offsets + f.offsets,
         returned_offsets = q.returned_offsets + f.offsets, backoff_ends = q.backoff_ends + f.backoff_ends,
         next_offset = greatest(q.next_offset, f.end_offset), rows_from = least(q.rows_from, f.first_offset),
         widest_row = greatest(q.widest_row, f.widest_row), changes_horizon = NULL, next_expiry = '-infinity', tighten_after = 0,
         keyed_from = CASE WHEN f.has_keys THEN least(q.keyed_from, f.first_offset) ELSE q.keyed_from END, key_floors = '{}'
    FROM found f
   WHERE q.log_id = f.log_id AND q.partition = f.partition AND q.group_id = f.group_id;
END
$$;

-- queue_faults (private): returns each rule that a row of queue_deliveries, a note or a position breaks.
--
-- Returns:   invariant  the rule; first_offset  of the row, or NULL.
-- Tables:    queue_deliveries, queue_positions, queue_changes, job_copies, job_outcomes (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_faults()
RETURNS TABLE (log_id bigint, partition int, group_id bigint, first_offset bigint, invariant text)
LANGUAGE plpgsql STABLE
AS $$
#variable_conflict use_column
BEGIN
  RETURN QUERY
  WITH partitions AS MATERIALIZED (  -- a queue without a position can have redriven jobs
    SELECT k.log_id, k.partition, k.group_id, p.position, n.*
      FROM (SELECT DISTINCT d.log_id, d.partition, d.group_id FROM queue_deliveries d) k
     CROSS JOIN LATERAL (SELECT coalesce((SELECT q FROM queue_position(k.group_id, k.log_id, k.partition) q),
                                         first_queue_position(k.group_id, k.log_id, k.partition, 0)) AS position OFFSET 0) p
     CROSS JOIN LATERAL (SELECT coalesce(range_agg(c.span), '{}') AS noted_offsets,
                                coalesce(range_agg(c.span) FILTER (WHERE c.available_at = '-infinity'), '{}') AS noted_returns,
                                coalesce(range_agg(backoff_end(c.available_at)), '{}') AS noted_backoffs,
                                array_agg(c.order_key) FILTER (WHERE c.order_key IS NOT NULL) AS noted_keys
                           FROM pending_changes(k.group_id, k.log_id, k.partition, (p.position).changes_horizon) c) n
  ), deliveries AS (
    SELECT d.*,
           CASE WHEN d.is_prefetched THEN 'prefetched' WHEN d.leased_until IS NOT NULL THEN 'leased'
                WHEN d.available_at = '-infinity' THEN 'returned' ELSE 'backoff' END AS state,
           max(upper(d.offsets)) OVER (PARTITION BY d.log_id, d.partition, d.group_id ORDER BY d.first_offset
                                       ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS previous_end,
           key_state_of(d.is_blocked, d.is_prefetched, d.available_at) AS key_state,
           bool_or(NOT d.is_blocked) OVER of_key AS has_unblocked, bool_or(NOT d.is_blocked AND d.available_at = '-infinity') OVER of_key AS has_active
      FROM queue_deliveries d
    WINDOW of_key AS (PARTITION BY d.log_id, d.partition, d.group_id, d.order_key)
  )
  SELECT d.log_id, d.partition, d.group_id, d.first_offset, r.invariant
    FROM deliveries d
    JOIN partitions k USING (log_id, partition, group_id)
   CROSS JOIN LATERAL (SELECT (k.position).*, d.first_offset <@ k.noted_offsets AS has_note) p
   CROSS JOIN LATERAL (VALUES
      ('a delivery has offsets, and none below first_offset', true, lower(d.offsets) >= d.first_offset),
      ('no delivery begins within another', d.previous_end IS NOT NULL, d.first_offset >= d.previous_end),
      ('a prefetched delivery has jobs that no worker has received, and only one unless it is blocked', d.state = 'prefetched',
       d.leased_until IS NULL AND d.available_at = '-infinity' AND d.delivery_count = 0 AND (d.is_blocked OR upper(d.offsets) = d.first_offset + 1)),
      ('a keyed delivery has one job, unless it is blocked and has never run', d.order_key IS NOT NULL,
       d.offsets = first_offset_of(d.offsets) OR (d.is_blocked AND d.delivery_count = 0)),
      ('a leased delivery has a holder and an attempt, and is not blocked', d.state = 'leased',
       d.holder IS NOT NULL AND d.delivery_count >= 1 AND NOT d.is_blocked),
      ('an attempt that has not ended has a holder', d.leased_at IS NOT NULL, d.holder IS NOT NULL),
      ('a redriven delivery has its records, unless they are erased', d.has_copy,
       d.has_copy AND (d.log_id, d.partition, d.group_id, lower(d.offsets)) IN (
         SELECT v.log_id, v.partition, v.group_id, v.record_offset FROM job_copies v
          UNION ALL
         SELECT o.log_id, o.partition, o.group_id, o.record_offset FROM job_outcomes o WHERE o.error = erased_job_error())),

      ('a leased delivery is in leased_offsets', d.state = 'leased', d.first_offset <@ p.leased_offsets AND d.offsets <@ p.leased_offsets),
      ('a job of a window is in leased_offsets', d.state = 'prefetched' AND d.order_key IS NULL, d.first_offset <@ p.leased_offsets),
      ('a prefetched delivery is in prefetched_offsets', d.state = 'prefetched' AND NOT d.is_blocked,
       d.first_offset <@ (p.prefetched_offsets + p.next_prefetched_offsets)),
      ('a returned delivery is in returned_offsets, or has a note', d.state = 'returned' AND NOT d.is_blocked,
       d.first_offset <@ (p.returned_offsets + p.next_returned_offsets + k.noted_returns)),
      ('the end of a backoff is in backoff_ends, or has a note', d.state = 'backoff' AND NOT d.is_blocked,
       d.available_at <@ (p.backoff_ends + k.noted_backoffs)),
      ('a delivery is below next_offset', NOT p.has_note, upper(d.offsets) <= p.next_offset),
      ('a delivery is at or above rows_from', NOT d.has_copy, d.first_offset >= p.rows_from),
      ('no delivery is wider than widest_row', NOT p.has_note, upper(d.offsets) - d.first_offset <= p.widest_row),
      ('no lease expires before next_expiry, unless a check follows', d.state = 'leased',
       d.leased_until >= p.next_expiry OR p.next_expiry <= p.moved_at + lease_check_interval()),

      ('a blocked key has a delivery that is not blocked, or a note', d.is_blocked AND NOT d.has_unblocked, d.order_key = ANY (k.noted_keys)),
      ('a backoff blocks its key only in an ordered queue', d.is_blocked AND p.is_keyed AND NOT p.is_ordered AND NOT d.has_active,
       d.order_key = ANY (k.noted_keys)),
      ('only a keyed queue has a next round', p.keyed_from IS NULL, isempty(p.next_prefetched_offsets + p.next_returned_offsets)),
      ('a delivery is at or above the floor of its key', d.is_blocked OR p.is_keyed AND NOT p.has_note AND d.key_state = ANY (counted_states(k.position)),
       d.first_offset >= key_floor(k.position, d.order_key))
    ) AS r (invariant, applies, holds)
   WHERE r.applies AND r.holds IS NOT TRUE;

  RETURN QUERY
  SELECT q.log_id, q.partition, q.group_id, NULL::bigint, 'a queue has one position in a partition'
    FROM queue_positions q
   GROUP BY q.log_id, q.partition, q.group_id
  HAVING count(*) > 1
   UNION ALL
  SELECT b.log_id, b.partition, b.group_id, NULL, 'backlog_count is the number of blocked jobs that are prefetched'
    FROM (SELECT q.log_id, q.partition, q.group_id, q.backlog_count AS job_count FROM queue_positions q
           UNION ALL
          SELECT c.log_id, c.partition, c.group_id, c.backlog_change FROM queue_changes c
           UNION ALL
          SELECT d.log_id, d.partition, d.group_id, -backlog_jobs(d) FROM queue_deliveries d) b
   GROUP BY b.log_id, b.partition, b.group_id
  HAVING sum(b.job_count) <> 0
   UNION ALL
  SELECT c.log_id, c.partition, c.group_id, lower(c.span), 'a note is beyond changes_horizon'
    FROM queue_changes c
    JOIN queue_positions q USING (log_id, partition, group_id)
   WHERE NOT EXISTS (SELECT FROM unseen_xids(q.changes_horizon) x WHERE c.xid BETWEEN x.first_xid AND x.last_xid);
END
$$;
