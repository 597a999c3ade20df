-- consumer_lock_key: the advisory lock of the worker that consumes a partition for a group.
--
-- Arguments: _group_id, _log_id, _partition.
-- Returns:   a negative key, like that of group_lock_key(). The lock is only tried, or waited for with a short timeout
--            (await_queue_lock()), so it is not part of the lock order.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_lock_key(_group_id bigint, _log_id bigint, _partition int)
RETURNS bigint
LANGUAGE sql STABLE PARALLEL SAFE  -- like format(); otherwise it is not inlined
AS $$
  SELECT pg_catalog.hashtextextended(pg_catalog.format('%s/%s/%s', _group_id, _log_id, _partition), 1)
         | (-9223372036854775808)::bigint
$$;
