-- queue_worker_acquire: leases records to a broker's client that is not a group member, as take() does for SQL.
--
-- Arguments: as in share_member_acquire(); _holder is random, and becomes part of the receipts;
--            _lease_ms  0: the queue's lease.
-- Returns:   as share_member_acquire(), with the group ID for the receipts.
-- Errors:    PC001 not_a_queue {group}, position_lost {reason}; and as lock_queue() and acquire_across_partitions().
-- Tables:    topic_definitions, group_configs (read), and as lock_queue() and acquire_across_partitions().
--
-- The commit is asynchronous. If a crash loses the lease, the records are redelivered and the acknowledgement fails.
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_worker_acquire(
  _group text, _holder text, _log_ids bigint[], _partitions int[], _max_count int, _max_bytes bigint, _from_end boolean,
  _timeout_ms int, _lease_ms bigint)
RETURNS TABLE (
  log_id bigint, partition int, first_offset bigint, last_offset bigint, delivery_count int, is_redriven boolean,
  wait_ms bigint, lease_ms bigint, group_id bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_sort = off
AS $$
#print_strict_params off
DECLARE
  _topics   CONSTANT pg_catalog.text[] := ARRAY(SELECT t.name FROM topic_definitions t WHERE t.log_id = ANY (_log_ids));
  _group_id bigint;
  _loss     pg_catalog.text;
BEGIN
  IF _topics = '{}' THEN  -- deleted or truncated during the wait
    SELECT p.lease_ms INTO lease_ms FROM queue_policy(_group) p;
    RETURN NEXT;
    RETURN;
  END IF;
  PERFORM set_config('synchronous_commit', 'off', true);
  PERFORM check_standbys();
  _group_id := lock_queue(_group, _topics);
  IF _group_id IS NULL THEN
    PERFORM raise_error('not_a_queue', jsonb_build_object('group', _group));
  END IF;
  _loss := lost_queue_position(_group, _log_ids);
  IF _loss IS NOT NULL THEN
    PERFORM raise_error('position_lost', jsonb_build_object('reason', _loss));
  END IF;
  RETURN QUERY
  SELECT t.log_id, t.partition, lower(r.r), upper(r.r) - 1, t.delivery_count, t.is_redriven, t.wait_ms, p.lease_ms,
         _group_id
    FROM queue_policy(_group) p
   CROSS JOIN LATERAL acquire_across_partitions(
           _group_id, work_in_partitions(_group_id, _log_ids, _partitions, p), _holder, _max_count, _max_bytes,
           coalesce(nullif(_lease_ms, 0), p.lease_ms), _from_end, _timeout_ms, p) t
    LEFT JOIN LATERAL unnest(t.offsets) AS r (r) ON true;
END
$$;
