-- share_member_acquire: leases records from several partitions to a share consumer.
--
-- Arguments: as in work_in_partitions() and acquire_across_partitions(); share.auto.offset.reset overrides _from_end.
-- Returns:   one row per offset range, unordered, with the queue's lease in lease_ms; otherwise as acquire_across_partitions().
-- Errors:    PC001 group_not_found {group}, member_not_found {group, member}; serialization_failure.
-- Tables:    group_members, group_configs (read), and as lock_queue() and acquire_across_partitions().
--
-- The commit is asynchronous. If a crash loses the lease, the records are redelivered and the acknowledgement fails.
CREATE OR REPLACE FUNCTION pgcursus_internal.share_member_acquire(
  _group text, _member text, _log_ids bigint[], _partitions int[], _max_count int, _max_bytes bigint,
  _from_end boolean, _timeout_ms int)
RETURNS TABLE (
  log_id bigint, partition int, first_offset bigint, last_offset bigint, delivery_count int, is_redriven boolean,
  wait_ms bigint, lease_ms bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_sort = off
AS $$
#print_strict_params off
DECLARE
  _group_id bigint;
BEGIN
  SELECT g.group_id INTO _group_id
    FROM group_definitions g
   WHERE g.name = _group AND g.registered AND g.selector = 'queue';
  IF NOT FOUND THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  END IF;
  PERFORM FROM group_members m WHERE m.group_id = _group_id AND m.member_id = _member;
  IF NOT FOUND THEN
    PERFORM raise_error('member_not_found', jsonb_build_object('group', _group, 'member', _member));
  END IF;
  PERFORM set_config('synchronous_commit', 'off', true);
  PERFORM check_standbys();
  _group_id := lock_queue(_group, ARRAY(SELECT t.name FROM topic_definitions t WHERE t.log_id = ANY (_log_ids)));
  RETURN QUERY
  SELECT t.log_id, t.partition, lower(r.r), upper(r.r) - 1, t.delivery_count, t.is_redriven, t.wait_ms, p.lease_ms
    FROM queue_policy(_group) p
   CROSS JOIN LATERAL acquire_across_partitions(
           _group_id, work_in_partitions(_group_id, _log_ids, _partitions, p), _member, _max_count, _max_bytes, p.lease_ms,
           _from_end, _timeout_ms, p) t
    LEFT JOIN LATERAL unnest(t.offsets) AS r (r) ON true;
END
$$;
