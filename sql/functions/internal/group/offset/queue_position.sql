-- queue_position: returns a queue's current position row for a partition; no row before the first delivery.
--
-- Tables:    queue_positions (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_position(_group_id bigint, _log_id bigint, _partition int)
RETURNS SETOF pgcursus_internal.queue_positions
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT q.*
    FROM pgcursus_internal.queue_positions q
   WHERE q.log_id = _log_id AND q.partition = _partition AND q.group_id = _group_id
   ORDER BY q.version DESC
   LIMIT 1
$$;
