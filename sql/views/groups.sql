-- groups: the registered consumer groups.
--
-- Columns:
--   group               group name
--   state               Stable if it has members, otherwise Empty
--   generation          incremented by each rebalance
--   members             number of members
--   selector            subscription type: topic, topics, pattern, members (each member subscribes) or queue (workers
--                       call take())
--   selector_text       the subscription as it was specified
--   topics              the subscribed topics
--   partitions          total number of partitions in those topics
--   last_rebalance      time of the last rebalance
--   registration_epoch  incremented when the name is registered again
--   registered_at       time of registration
--   group_id            internal ID of this registration
CREATE OR REPLACE VIEW pgcursus.groups AS
SELECT g.name AS "group",
       CASE WHEN members.n > 0 THEN 'Stable' ELSE 'Empty' END AS state,
       g.generation,
       members.n AS members,
       g.selector,
       g.selector_text,
       g.topics,
       (SELECT sum(c.n) FROM unnest(g.partition_counts) AS c (n)) AS partitions,
       g.last_rebalance,
       g.registration_epoch,
       g.registered_at,
       g.group_id
  FROM pgcursus_internal.group_definitions g
  CROSS JOIN LATERAL (SELECT count(*) AS n FROM pgcursus_internal.group_members m
                       WHERE m.group_id = g.group_id) members
 WHERE g.registered;
