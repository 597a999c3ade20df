-- lease_prefetched_jobs: leases the first prefetched jobs of a partition that need not wait for their keys.
--
-- Arguments: _position  the queue's position; _earliest  the log start offset; the others as in acquire_records().
-- Returns:   offsets, byte_count  of the jobs; prefetched_from  the offset of the first one that is left.
-- Tables:    queue_deliveries (written), and as unblocked_jobs().
--
-- The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.lease_prefetched_jobs(
  _position pgcursus_internal.queue_positions, _earliest bigint, _holder text, _max_count bigint, _max_bytes bigint,
  _until timestamptz, OUT offsets int8multirange, OUT byte_count bigint, OUT prefetched_from bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _from CONSTANT bigint := greatest(_position.prefetched_from, _earliest);
  _rows tid[];
BEGIN
  SELECT array_agg(n.ctid), coalesce(range_agg(n.offsets), '{}'), coalesce(sum(n.byte_count), 0) INTO _rows, offsets, byte_count
    FROM (SELECT l.*, row_number() OVER earlier AS ordinal, sum(l.byte_count) OVER earlier AS total
            FROM (SELECT u.*
                    FROM (SELECT d.ctid, d.first_offset, d.offsets, d.byte_count
                            FROM queue_deliveries d
                           WHERE _position.keyed_from IS NULL AND d.log_id = _position.log_id AND d.partition = _position.partition
                             AND d.group_id = _position.group_id AND d.is_prefetched AND d.first_offset >= _from
                           ORDER BY d.first_offset
                           LIMIT _max_count
                             FOR UPDATE SKIP LOCKED) u
                   UNION ALL
                  SELECT j.row_id, (j.job).first_offset, (j.job).offsets, (j.job).byte_count
                    FROM unblocked_jobs(_position, true, _from, _max_count) j
                   WHERE _position.keyed_from IS NOT NULL) l
          WINDOW earlier AS (ORDER BY l.first_offset)) n
   WHERE n.ordinal = 1 OR n.total <= _max_bytes;
  UPDATE queue_deliveries d
     SET is_prefetched = false, is_blocked = false, delivery_count = 1, leased_until = _until, holder = _holder,
         batch_size = cardinality(_rows)
   WHERE d.ctid = ANY (_rows);
  SELECT d.first_offset INTO prefetched_from
    FROM queue_deliveries d
   WHERE d.log_id = _position.log_id AND d.partition = _position.partition AND d.group_id = _position.group_id
     AND d.is_prefetched AND d.first_offset >= _position.prefetched_from
   ORDER BY d.first_offset
   LIMIT 1;
END
$$;
