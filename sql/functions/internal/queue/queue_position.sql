-- queue_position: how far a partition has been handed out to the workers of a queue.
--
-- Arguments: _group_id, _log_id, _partition.
-- Returns:   the row that counts; none: nothing was ever handed out.
-- Errors:    none.
-- Tables:    queue_positions (read).
--
-- PostgreSQL puts the query in place of the call.
CREATE OR REPLACE FUNCTION pgcursus.queue_position(_group_id bigint, _log_id bigint, _partition int)
RETURNS SETOF pgcursus.queue_positions
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT q.*
    FROM pgcursus.queue_positions q
   WHERE q.log_id = _log_id AND q.partition = _partition AND q.group_id = _group_id
   ORDER BY q.version DESC
   LIMIT 1
$$;
