-- recent_changes: as pending_changes(), without those of the transactions that were open at the horizon. It is cheaper.
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.recent_changes(
  _group_id bigint, _log_id bigint, _partition int, _horizon pgcursus_internal.commit_horizon)
RETURNS SETOF pgcursus_internal.queue_changes
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT c.*
    FROM pgcursus_internal.queue_changes c
   WHERE c.log_id = _log_id AND c.partition = _partition AND c.group_id = _group_id
     AND c.xid >= pgcursus_internal.first_unseen_xid(_horizon)
$$;
