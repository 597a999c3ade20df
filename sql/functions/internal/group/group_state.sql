-- group_state: returns a group's state, as every protocol, view and metric reports it.
--
-- Returns:   Empty or Stable; PreparingRebalance or CompletingRebalance (classic groups); Assigning or Reconciling
--            (KIP-848); NotReady (KIP-1071).
-- Tables:    group_members, group_assignments, streams_groups (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_state(_g pgcursus_internal.group_definitions)
RETURNS text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT CASE WHEN NOT EXISTS (SELECT FROM live_members(_g.group_id)) THEN 'Empty'
              WHEN _g.group_type IS NULL
                THEN CASE _g.phase WHEN 'joining' THEN 'PreparingRebalance' WHEN 'syncing' THEN 'CompletingRebalance'
                                   ELSE 'Stable' END
              WHEN _g.group_type = 'streams'
               AND EXISTS (SELECT FROM streams_groups s WHERE s.group_id = _g.group_id AND s.status IS NOT NULL) THEN 'NotReady'
              WHEN _g.assignment_epoch < _g.generation THEN 'Assigning'
              WHEN EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id AND NOT is_member_reconciled(_g, m))
                THEN 'Reconciling'
              ELSE 'Stable' END
$$;
