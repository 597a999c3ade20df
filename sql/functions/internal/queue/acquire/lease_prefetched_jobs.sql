-- lease_prefetched_jobs: leases the first prefetched jobs of a partition that need not wait for their keys.
--
-- Arguments: _position  the queue's position; _earliest  the log start offset; the others as in acquire_records().
-- Returns:   offsets, byte_count  of the jobs.
-- Tables:    queue_deliveries (written).
--
-- The marks only shorten the search; key_blockers() decides. The caller holds lock_queue_partition(), so no two workers
-- lease jobs of one key.
CREATE OR REPLACE FUNCTION pgcursus_internal.lease_prefetched_jobs(
  _position pgcursus_internal.queue_positions, _earliest bigint, _holder text, _max_count bigint, _max_bytes bigint,
  _until timestamptz, OUT offsets int8multirange, OUT byte_count bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _rows tid[];
BEGIN
  SELECT array_agg(n.ctid), coalesce(range_agg(n.offsets), '{}'), coalesce(sum(n.byte_count), 0) INTO _rows, offsets, byte_count
    FROM (SELECT l.*, row_number() OVER earlier AS ordinal, sum(l.byte_count) OVER earlier AS total
            FROM (SELECT d.*
                    FROM unnest(_position.prefetched_offsets * int8multirange(int8range(_earliest, NULL))) AS u (r)
                   CROSS JOIN LATERAL (
                      SELECT o.ctid, o.offsets, o.byte_count
                        FROM queue_deliveries o
                       WHERE o.log_id + 0 = _position.log_id AND o.partition + 0 = _position.partition
                         AND o.group_id + 0 = _position.group_id
                         AND o.leased_until IS NULL AND NOT o.is_blocked AND o.is_prefetched AND o.available_at = '-infinity'
                         AND o.first_offset + 0 >= lower(u.r) AND o.first_offset + 0 < upper(u.r)
                         AND NOT (_position.is_keyed AND EXISTS (SELECT FROM key_blockers(_position, o.order_key, o.first_offset)))
                       ORDER BY o.first_offset + 0
                       LIMIT _max_count
                         FOR UPDATE SKIP LOCKED) d
                   LIMIT _max_count) l
          WINDOW earlier AS (ROWS UNBOUNDED PRECEDING)) n
   WHERE n.ordinal = 1 OR n.total <= _max_bytes;
  UPDATE queue_deliveries d
     SET is_prefetched = false, delivery_count = 1, leased_until = _until, holder = _holder, batch_size = cardinality(_rows)
   WHERE d.ctid = ANY (_rows);
END
$$;
