-- count_deliveries: sums up the rows of queue_deliveries of a queue's partition, for monitoring.
--
-- Arguments: _earliest  the local log start offset. Prefetched jobs below it count only as unsettled.
-- Returns:   one row: unsettled  all jobs; first_offset  the first of them;
--            taken, waiting, delayed, next_lease_expiry  their share of these columns of the view queues;
--            retrying, postponed  the jobs whose delivery_state() is retrying or scheduled;
--            first_waiting  the first job without a lease or backoff; retry_at  the earliest lease or backoff that has ended.
-- Tables:    as current_deliveries().
CREATE OR REPLACE FUNCTION pgcursus_internal.count_deliveries(
  _group_id bigint, _log_id bigint, _partition int, _earliest bigint,
  OUT unsettled bigint, OUT first_offset bigint, OUT taken bigint, OUT waiting bigint, OUT delayed bigint,
  OUT next_lease_expiry timestamptz, OUT retrying bigint, OUT postponed bigint, OUT first_waiting bigint, OUT retry_at timestamptz)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
BEGIN
  SELECT coalesce(sum(j.count), 0)::bigint, min(j.first_offset),
         coalesce(sum(j.count) FILTER (WHERE j.leased_until > _now), 0)::bigint,
         coalesce(sum(j.count) FILTER (WHERE j.due_at <= _now AND NOT j.is_deleted), 0)::bigint,
         coalesce(sum(j.count) FILTER (WHERE j.available_at > _now), 0)::bigint,
         min(j.leased_until) FILTER (WHERE j.leased_until > _now),
         coalesce(sum(j.count) FILTER (WHERE j.state = 'retrying'), 0)::bigint,
         coalesce(sum(j.count) FILTER (WHERE j.state = 'scheduled'), 0)::bigint,
         min(j.first_offset) FILTER (WHERE j.due_at = '-infinity' AND NOT j.is_deleted),
         min(j.due_at) FILTER (WHERE j.due_at > '-infinity' AND j.due_at <= _now)
    INTO unsettled, first_offset, taken, waiting, delayed, next_lease_expiry, retrying, postponed, first_waiting, retry_at
    FROM (SELECT count_offsets(d.offsets) AS count, lower(d.offsets) AS first_offset, d.leased_until, d.available_at,
                 greatest(d.leased_until, d.available_at) AS due_at, s.state,
                 d.is_prefetched AND d.first_offset < _earliest AS is_deleted
            FROM current_deliveries(_group_id, _log_id, _partition) d, delivery_state(d, _now) s
          OFFSET 0) j;
END
$$;
