-- first_lease_end: the earliest end of a queue's leases in a partition that is later than _after.
--
-- Returns:   at most one row.
-- Tables:    queue_deliveries (read).
--
-- PostgreSQL inlines this function into the calling query, which a SET clause would prevent.
CREATE OR REPLACE FUNCTION pgcursus_internal.first_lease_end(_group_id bigint, _log_id bigint, _partition int, _after timestamptz)
RETURNS TABLE (at timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT d.leased_until
    FROM pgcursus_internal.queue_deliveries d
   WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
     AND isfinite(d.leased_until) AND d.leased_until > _after
   ORDER BY d.leased_until
   LIMIT 1
$$;
