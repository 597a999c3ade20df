-- queue_work: tells whether a queue may have something to do in a partition, without locking it.
--
-- Returns:   one row: is_new  the queue has no position; has_redeliveries  a returned job is available;
--            has_expiries  a lease may have expired; has_new_jobs  jobs may be waiting for their first delivery;
--            next_at  when a lease or a backoff ends.
-- Tables:    queue_positions, queue_deliveries (read), and as partition_tail().
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_work(_group_id bigint, _log_id bigint, _partition int, _now timestamptz)
RETURNS TABLE (is_new boolean, has_redeliveries boolean, has_expiries boolean, has_new_jobs boolean, next_at timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT p.version IS NULL, (r.available_at <= _now) IS TRUE, (p.next_expiry <= _now) IS TRUE,
         p.version IS NULL OR p.prefetched_from IS NOT NULL
           OR p.next_offset < (SELECT e.high_watermark FROM pgcursus_internal.partition_tail(_log_id, _partition) e),
         least(p.next_expiry, CASE WHEN r.available_at > _now THEN r.available_at END)
    FROM (SELECT) one
    LEFT JOIN pgcursus_internal.queue_position(_group_id, _log_id, _partition) p ON true
    LEFT JOIN (SELECT d.available_at
                 FROM pgcursus_internal.queue_deliveries d
                WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
                  AND d.leased_until IS NULL AND NOT d.is_prefetched
                ORDER BY d.available_at
                LIMIT 1) r ON true
$$;
