-- share_member_release: releases all records that a share consumer holds in the given partitions.
--
-- Tables:    group_definitions (read), and as release_member_jobs().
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
  IF (SELECT release_member_jobs(g.group_id, _member, _log_ids, _partitions)
        FROM group_definitions g
       WHERE g.name = _group AND g.registered) THEN
    PERFORM notify_brokers('control', 'group ' || _group);  -- wake waiting consumers
  END IF;
END
$$;
