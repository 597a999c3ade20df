-- pending_changes: returns a queue's rows of queue_changes in a partition.
--
-- Arguments: _horizon  changes_horizon of its position, or NULL.
-- Returns:   row_id  the row's ctid.
-- Tables:    queue_changes (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.pending_changes(
  _group_id bigint, _log_id bigint, _partition int, _horizon pgcursus_internal.commit_horizon)
RETURNS TABLE (row_id tid, span int8range, available_at timestamptz, order_key bytea)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT c.*
    FROM pgcursus_internal.unseen_xids(_horizon) x
   CROSS JOIN LATERAL (
      SELECT o.ctid, o.span, o.available_at, o.order_key
        FROM pgcursus_internal.queue_changes o
       WHERE o.log_id = _log_id AND o.partition = _partition AND o.group_id = _group_id AND o.xid BETWEEN x.first_xid AND x.last_xid
      OFFSET 0) c
$$;
