-- rebalance_group: starts a new generation of a locked group, assigns its partitions and notifies the brokers.
--
-- Returns:   the new generation. For a classic group it starts the join phase and returns the current generation.
-- Tables:    group_definitions, group_members (written), and as bump_group_epoch() and consumer_group_downgrade().
--
-- Range assignment: with n partitions and m members, both sorted, each member gets n/m consecutive partitions and the
-- first n mod m members one more.
CREATE OR REPLACE FUNCTION pgcursus_internal.rebalance_group(_group text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _g          group_definitions;
  _group_id   bigint;
  _generation bigint;
  _partitions bigint;
BEGIN
  SELECT g.* INTO _g FROM group_definitions g WHERE g.name = _group;
  IF _g.group_type = 'consumer' THEN
    IF consumer_group_downgrade(_g) THEN
      RETURN begin_rebalance(_group);
    END IF;
  END IF;
  IF _g.group_type IS NOT NULL THEN
    RETURN (bump_group_epoch(_g)).generation;
  ELSIF _g.selector = 'members' THEN
    RETURN begin_rebalance(_group);
  END IF;
  UPDATE group_definitions g
     SET generation = g.generation + 1,
         last_rebalance = CASE WHEN EXISTS (SELECT FROM group_members m WHERE m.group_id = g.group_id)
                               THEN clock_timestamp() ELSE g.last_rebalance END
   WHERE g.name = _group
  RETURNING g.group_id, g.generation,
            CASE WHEN g.selector <> 'queue'  -- queue members share all partitions
                 THEN (SELECT sum(c.n) FROM unnest(g.partition_counts) AS c (n)) END
       INTO STRICT _group_id, _generation, _partitions;
  IF _partitions > 0 THEN
    UPDATE group_members m
       SET first_position = s.first_position, position_count = s.position_count
      FROM (SELECT r.member_id,
                   (r.ordinal * (_partitions / r.members) + least(r.ordinal, _partitions % r.members))::int
                     AS first_position,
                   (_partitions / r.members + (r.ordinal < _partitions % r.members)::int)::int
                     AS position_count
              FROM (SELECT o.member_id, count(*) OVER () AS members,
                           row_number() OVER (ORDER BY o.member_id) - 1 AS ordinal
                      FROM group_members o
                     WHERE o.group_id = _group_id) r) s
     WHERE m.group_id = _group_id AND m.member_id = s.member_id
       AND (m.first_position, m.position_count) <> (s.first_position, s.position_count);
  END IF;
  PERFORM notify_brokers('control', 'group ' || _group);
  RETURN _generation;
END
$$;
