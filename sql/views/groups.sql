-- groups: the registered consumer groups.
--
-- Columns:
--   group               group name
--   state               Empty or Stable. Groups of type consumer or streams can also be Assigning or Reconciling,
--                       and streams groups NotReady
--   generation          incremented by each rebalance; the group epoch of KIP-848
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
--   type                the group protocol: classic, consumer (KIP-848), streams (KIP-1071), share or crs2
CREATE OR REPLACE VIEW pgcursus.groups AS
SELECT g.name AS "group",
       CASE WHEN members.n = 0 THEN 'Empty'
            WHEN g.group_type IS NULL THEN 'Stable'
            WHEN EXISTS (SELECT FROM pgcursus_internal.streams_groups s
                          WHERE g.group_type = 'streams' AND s.group_id = g.group_id AND s.status IS NOT NULL) THEN 'NotReady'
            WHEN g.assignment_epoch < g.generation THEN 'Assigning'
            WHEN members.lag_behind
                 OR EXISTS (SELECT FROM pgcursus_internal.group_assignments a
                             WHERE a.group_id = g.group_id AND a.owner IS DISTINCT FROM a.target)
                 OR EXISTS (SELECT FROM pgcursus_internal.streams_standby_tasks t
                             WHERE t.group_id = g.group_id AND t.is_owned <> t.is_target) THEN 'Reconciling'
            ELSE 'Stable' END AS state,
       g.generation,
       members.n AS members,
       g.selector,
       g.selector_text,
       g.topics,
       (SELECT sum(c.n) FROM unnest(g.partition_counts) AS c (n)) AS partitions,
       g.last_rebalance,
       g.registration_epoch,
       g.registered_at,
       g.group_id,
       coalesce(g.group_type, CASE g.selector WHEN 'members' THEN 'classic' WHEN 'queue' THEN 'share' ELSE 'crs2' END) AS type
  FROM pgcursus_internal.group_definitions g
  CROSS JOIN LATERAL (SELECT count(*) AS n, bool_or(m.member_epoch <> g.generation) AS lag_behind
                        FROM pgcursus_internal.group_members m
                       WHERE m.group_id = g.group_id) members
 WHERE g.registered;
