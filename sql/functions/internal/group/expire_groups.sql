-- expire_groups: housekeeping step that deletes classic groups with no members or commits for _retention_ms.
--
-- Returns:   done  the number of groups deleted; more  whether work may remain.
-- Tables:    group_definitions (written), group_members, offset_commits, transaction_states,
--            transaction_offsets (read).
--
-- Groups of other types, of connectors and of SQL workers (keep_group_for_sql()) never expire. Locked groups, and groups
-- with offsets pending in an open transaction, are skipped. It also limits the number of rows that deleted groups leave behind.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_groups(_retention_ms bigint, OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _limit CONSTANT int := 20;
  _before pg_catalog.timestamptz := clock_timestamp() - least(_retention_ms, 3153600000000) * interval '1 millisecond';
  _group  pgcursus_internal.group_definitions;
BEGIN
  done := 0;
  FOR _group IN
    SELECT g.*
      FROM group_definitions g
     WHERE g.registered AND g.selector = 'members' AND g.emptied_at < _before
       AND (g.kept_until IS NULL OR g.kept_until < now())
       AND NOT EXISTS (SELECT FROM connector_definitions c WHERE 'connect-' || c.name = g.name)
       AND NOT EXISTS (SELECT FROM offset_commits o WHERE o.group_id = g.group_id AND o.committed_at >= _before)
     LIMIT _limit
       FOR UPDATE SKIP LOCKED
  LOOP
    CONTINUE WHEN NOT pg_try_advisory_xact_lock(group_lock_key(_group.name));
    -- Recheck now that the lock excludes commits and joins.
    PERFORM
       FROM group_definitions g
      WHERE g.name = _group.name AND g.emptied_at < _before AND (g.kept_until IS NULL OR g.kept_until < now())
        AND NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = g.group_id)
        AND NOT EXISTS (SELECT FROM offset_commits o WHERE o.group_id = g.group_id AND o.committed_at >= _before)
        AND NOT EXISTS (SELECT
                          FROM transaction_states x
                          JOIN transaction_offsets o USING (transaction_id)
                         WHERE x.state = 'open' AND o.group_id = g.group_id);
    CONTINUE WHEN NOT FOUND;
    PERFORM retire_group(_group.name);
    done := done + 1;
  END LOOP;
  more := trim_group_tombstones(10000);
  more := more OR done = _limit;
END
$$;
