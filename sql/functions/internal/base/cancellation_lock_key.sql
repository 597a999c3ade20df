-- cancellation_lock_key: an advisory lock with which cancel_job() keeps a queue from passing a job in the log.
--
-- Arguments: _part  a partition, or the cancellation_stripe() of an offset.
-- Returns:   a negative key, like that of consumer_lock_key().
CREATE OR REPLACE FUNCTION pgcursus_internal.cancellation_lock_key(_group_id bigint, _log_id bigint, _part int)
RETURNS bigint
LANGUAGE sql STABLE PARALLEL SAFE  -- like format(); otherwise it is not inlined
AS $$
  SELECT pg_catalog.hashtextextended(pg_catalog.format('cancel %s/%s/%s', _group_id, _log_id, _part), 1)
         | (-9223372036854775808)::bigint
$$;
