-- begin_rebalance: has the members of a group join again that divide its partitions themselves.
--
-- Arguments: _group  its name; it is locked.
-- Returns:   its generation, which rises when they have.
-- Errors:    none.
-- Tables:    group_definitions (written), group_members (read).
--
-- Who has not come until phase_deadline, the greatest time that one of them allows itself, is left behind. A rebalance
-- that is under way goes on: it may be over now that one member less is waited for, so the nodes are told in any case.
-- One that nobody has joined in time begins anew.
CREATE OR REPLACE FUNCTION pgcursus.begin_rebalance(_group text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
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
  PERFORM announce('control', 'group ' || _group);
  RETURN _generation;
END
$$;
