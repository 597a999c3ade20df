-- reason_of_changes: returns the reason that pending_changes() give in queue_work(); NULL if there are none.
--
-- Only a job that is available gives its partition priority. Otherwise a worker that retries a job of each delivery, or
-- acknowledges one in an ordered queue, would never leave the partition.
CREATE OR REPLACE FUNCTION pgcursus_internal.reason_of_changes(
  _group_id bigint, _log_id bigint, _partition int, _horizon pgcursus_internal.commit_horizon, _now timestamptz)
RETURNS pgcursus_internal.work_reason
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT CASE WHEN min(c.available_at) <= _now THEN 'redeliveries'::work_reason WHEN count(*) > 0 THEN 'changes' END
            FROM pending_changes(_group_id, _log_id, _partition, _horizon) c);
END
$$;
