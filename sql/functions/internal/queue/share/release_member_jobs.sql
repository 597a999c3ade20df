-- release_member_jobs: releases all records that a share consumer holds in some partitions.
--
-- Arguments: _log_ids, _partitions  parallel arrays.
-- Returns:   whether there were any.
-- Tables:    queue_deliveries, queue_changes (written), queue_positions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.release_member_jobs(_group_id bigint, _member text, _log_ids bigint[], _partitions int[])
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  WITH released AS (
    UPDATE queue_deliveries d SET (leased_until, holder) = (NULL, NULL)
     WHERE d.ctid = ANY (ARRAY(
             SELECT h.ctid
               FROM unnest(_log_ids, _partitions) AS p (log_id, partition)
              CROSS JOIN LATERAL queue_position(_group_id, p.log_id, p.partition) q
              CROSS JOIN LATERAL unnest(q.leased_offsets + q.returned_offsets) AS u (r)
              CROSS JOIN LATERAL (
                 SELECT o.ctid
                   FROM queue_deliveries o
                  WHERE o.log_id = p.log_id AND o.partition = p.partition AND o.group_id = _group_id
                    AND o.first_offset >= lower(u.r) AND o.first_offset < upper(u.r) AND o.holder = _member
                 OFFSET 0) h))
       AND d.holder = _member
    RETURNING d.log_id, d.partition, d.first_offset, d.offsets, d.available_at
  )
  INSERT INTO queue_changes (log_id, partition, group_id, span, available_at)
  SELECT r.log_id, r.partition, _group_id, delivery_span(r.first_offset, r.offsets), r.available_at FROM released r;
  RETURN FOUND;
END
$$;
