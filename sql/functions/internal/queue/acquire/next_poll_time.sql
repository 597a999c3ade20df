-- next_poll_time: returns when a worker that has locked a partition, but got no job from it, should try again.
--
-- Tables:    as queue_work().
--
-- If work remains, another transaction is in the way: it has locked a job or is cancelling one, or it must acknowledge a job
-- of the same key or beyond the limit on leases. Its end sends no notification.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_poll_time(
  _group_id bigint, _work pgcursus_internal.partition_work, _policy pgcursus_internal.queue_settings)
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
BEGIN
  RETURN (SELECT CASE WHEN w.reason IS NULL THEN w.next_at ELSE _now + interval '100 ms' END
            FROM queue_work(_group_id, _work.log_id, _work.partition, _policy, _now) w);
END
$$;
