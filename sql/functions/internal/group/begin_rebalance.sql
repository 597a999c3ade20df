-- begin_rebalance: makes the members of a locked classic group rejoin, and returns the current generation.
--
-- Tables:    group_definitions (written), group_members (read).
--
-- The deadline is the members' longest rebalance timeout. A rebalance in progress continues, and restarts only if no
-- member joined in time. Brokers are always notified, because the loss of a member may have completed it.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_rebalance(_group text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _generation bigint;
BEGIN
  UPDATE group_definitions g
     SET phase = CASE WHEN m.members > 0 THEN 'joining' END,
         phase_deadline = CASE WHEN m.members = 0 THEN NULL
                               WHEN g.phase = 'joining' AND (m.has_joined OR g.phase_deadline > clock_timestamp())
                                 THEN g.phase_deadline
                               ELSE clock_timestamp() + m.timeout END,
         emptied_at = CASE WHEN m.members = 0 THEN clock_timestamp() END
    FROM (SELECT count(o.joined_generation) AS members,
                 coalesce(bool_or(o.joined_generation = d.generation + 1), false) AS has_joined,
                 coalesce(max(o.rebalance_timeout_ms), 0) * interval '1 millisecond' AS timeout
            FROM group_definitions d
            JOIN group_members o USING (group_id)
           WHERE d.name = _group) m
   WHERE g.name = _group
  RETURNING g.generation INTO STRICT _generation;
  PERFORM notify_brokers('control', 'group ' || _group);
  RETURN _generation;
END
$$;
