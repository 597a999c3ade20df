-- describe_group: describes a group with its members and assignments.
--
-- Returns:   one row per member and partition, in order. A member without partitions and a group without members each
--            yield one row with NULLs.
-- Errors:    PC001 group_not_found {group}.
-- Tables:    group_definitions, group_members (read), and as member_partitions().
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_group(_group text)
RETURNS TABLE (
  selector text, selector_text text, topics text, generation bigint, member_count bigint,
  partition_count bigint, last_rebalance timestamptz, member_id text, last_heartbeat timestamptz, topic text,
  partition int)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#variable_conflict use_column
BEGIN
  RETURN QUERY
  SELECT g.selector, g.selector_text, array_to_string(g.topics, ','), g.generation,
         (SELECT count(*) FROM group_members c WHERE c.group_id = g.group_id),
         (SELECT sum(c.n) FROM unnest(g.partition_counts) AS c (n)),
         g.last_rebalance, m.member_id, last_heartbeat_time(m), p.topic, p.partition
    FROM group_definitions g
    LEFT JOIN group_members m ON m.group_id = g.group_id
    LEFT JOIN LATERAL member_partitions(g, m) p
      ON m.member_id IS NOT NULL
   WHERE g.name = _group AND g.registered
   ORDER BY m.member_id, array_position(g.topics, p.topic), p.partition;
  IF NOT FOUND THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  END IF;
END
$$;
