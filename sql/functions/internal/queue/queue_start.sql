-- queue_start: the first record of a partition that the workers of a queue have not done.
--
-- Arguments: _group_id, _log_id, _partition.
-- Returns:   its offset, which is that of the next record when all are done; NULL: nothing was ever handed out.
-- Errors:    none.
-- Tables:    queue_positions, queue_deliveries (read).
CREATE OR REPLACE FUNCTION pgcursus.queue_start(_group_id bigint, _log_id bigint, _partition int)
RETURNS bigint
LANGUAGE sql STABLE
AS $$
  SELECT coalesce((SELECT lower(d.offsets)
                     FROM pgcursus.queue_deliveries d
                    WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
                    ORDER BY d.first_offset
                    LIMIT 1),
                  (SELECT q.next_offset FROM pgcursus.queue_position(_group_id, _log_id, _partition) q))
$$;
