-- has_queue_changes: tests whether pending_changes() has a row.
CREATE OR REPLACE FUNCTION pgcursus_internal.has_queue_changes(
  _group_id bigint, _log_id bigint, _partition int, _horizon pgcursus_internal.commit_horizon)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN EXISTS (SELECT FROM pending_changes(_group_id, _log_id, _partition, _horizon));
END
$$;
