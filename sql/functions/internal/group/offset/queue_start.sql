-- queue_start: returns a queue's first unacknowledged offset in a partition; NULL before the first delivery.
--
-- Tables:    queue_positions, queue_deliveries, redriven_records (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_start(_group_id bigint, _log_id bigint, _partition int)
RETURNS bigint
LANGUAGE sql STABLE
AS $$
  SELECT least((SELECT lower(d.offsets)
                  FROM pgcursus_internal.queue_deliveries d
                 WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
                   AND d.first_offset >= q.rows_from AND d.first_offset < q.next_offset
                 ORDER BY d.first_offset
                 LIMIT 1),
               (SELECT min(r.record_offset)  -- these may be below rows_from
                  FROM pgcursus_internal.redriven_records r
                 WHERE r.log_id = _log_id AND r.partition = _partition AND r.group_id = _group_id),
               q.next_offset)
    FROM (SELECT) one
    LEFT JOIN pgcursus_internal.queue_position(_group_id, _log_id, _partition) q ON true
$$;
