-- share_member_release: releases all records that a share consumer holds in the given partitions.
--
-- Tables:    group_definitions (read), queue_deliveries (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.share_member_release(
  _group text, _member text, _log_ids bigint[], _partitions int[])
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);  -- if it is lost, the leases expire
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));
  UPDATE queue_deliveries d SET (leased_until, holder) = (NULL, NULL)
    FROM group_definitions g, unnest(_log_ids, _partitions) AS p (log_id, partition)
   WHERE g.name = _group AND g.registered AND d.group_id = g.group_id AND d.holder = _member
     AND d.log_id = p.log_id AND d.partition = p.partition;
  IF FOUND THEN
    PERFORM notify_brokers('control', 'group ' || _group);  -- wake waiting consumers
  END IF;
END
$$;
