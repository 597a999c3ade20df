-- queue_work: tells what a queue may have to do in a partition, without locking it.
--
-- Arguments: _policy  from queue_policy().
-- Returns:   one row, or none if the partition does not exist. reason is the first of these that applies:
--              start         the queue has no position;
--              redeliveries  a returned job may be available;
--              expiries      a lease may have expired, or the clock was set back;
--              changes       there are other rows in queue_changes;
--              jobs          there are prefetched or new jobs, or the position needs other work;
--              one_job       there is only one new job.
-- Tables:    queue_positions, queue_changes (read), and as partition_tail().
--
-- Every poll runs this query, and pays for starting each of its nodes, even one that reads nothing. It therefore leaves the
-- details of queue_changes to a function. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_work(
  _group_id bigint, _log_id bigint, _partition int, _policy pgcursus_internal.queue_settings, _now timestamptz)
RETURNS SETOF pgcursus_internal.partition_work
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT _log_id, _partition,
         coalesce(
           CASE WHEN q.version IS NULL THEN 'start'::pgcursus_internal.work_reason
                WHEN NOT isempty(q.returned_offsets) OR lower(q.backoff_ends) <= _now THEN 'redeliveries'
                -- Another worker may have stored the position since _now.
                WHEN q.next_expiry <= _now OR q.moved_at > clock_timestamp() THEN 'expiries'
                WHEN cardinality((q.changes_horizon).open_xids) > 0
                  OR EXISTS (SELECT FROM pgcursus_internal.recent_changes(_group_id, _log_id, _partition, q.changes_horizon))
                THEN pgcursus_internal.reason_of_changes(_group_id, _log_id, _partition, q.changes_horizon, _now)
           END,
           CASE WHEN t.end_offset > q.next_offset + 1 OR NOT isempty(q.prefetched_offsets)
                  OR q.tighten_after < -64  -- after a large delivery, the bounds do not wait for the next job
                  OR (q.keyed_from IS NOT NULL AND NOT _policy.is_ordered) THEN 'jobs'::pgcursus_internal.work_reason
                WHEN t.end_offset > q.next_offset THEN 'one_job'
           END),
         least(q.next_expiry, lower(q.backoff_ends),
               -- A job is unblocked without a notification.
               CASE WHEN q.prefetched_count > 0 OR (q.is_keyed AND NOT isempty(q.leased_offsets)) THEN _now + interval '100 ms' END),
         t.earliest_offset, t.end_offset
    FROM (SELECT e.earliest_offset, CASE WHEN _policy.reads_uncommitted THEN e.high_watermark ELSE e.committed_limit END AS end_offset
            FROM pgcursus_internal.partition_tail(_log_id, _partition) e
          OFFSET 0) t
    LEFT JOIN pgcursus_internal.queue_position(_group_id, _log_id, _partition) q ON true
  OFFSET 0  -- computes each column once
$$;
