-- list_group_offsets: returns the committed offsets of groups (NULL: all) with the bounds of their partitions.
--
-- Returns:   one row per committed offset, in order, as in the view group_lag; one row without a topic for a group that
--            has none.
-- Tables:    group_definitions, group_members (read), and as group_lag.
CREATE OR REPLACE FUNCTION pgcursus_internal.list_group_offsets(_groups text[])
RETURNS TABLE (
  name text, state text, member_count int, topic text, partition int, committed bigint, earliest_offset bigint,
  stable_offset bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.name, group_state(g), count_live_members(g.group_id)::int, l.topic,
         l.partition, l.committed, l.earliest_offset, l.stable_offset
    FROM group_definitions g
    LEFT JOIN every_group_lag l ON l."group" = g.name AND l.committed IS NOT NULL
   WHERE g.registered AND (_groups IS NULL OR g.name = ANY (_groups))
   ORDER BY g.name COLLATE "C", l.topic COLLATE "C", l.partition
$$;
