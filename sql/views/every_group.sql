-- every_group: the view groups, including the rows that the role may not see.
CREATE OR REPLACE VIEW pgcursus_internal.every_group AS
SELECT g.name AS "group",
       pgcursus_internal.group_state(g) AS state,
       g.generation,
       pgcursus_internal.count_live_members(g.group_id) AS members,
       g.selector,
       g.selector_text,
       g.topics,
       (SELECT coalesce(sum(c.n), 0) FROM unnest(g.partition_counts) AS c (n)) AS partitions,
       g.last_rebalance,
       g.registration_epoch,
       g.registered_at,
       g.group_id,
       CASE WHEN g.selector = 'members' THEN coalesce(g.group_type, 'classic')
            WHEN g.selector = 'queue' THEN 'share'
            WHEN g.registered_in_sql AND g.last_rebalance IS NULL THEN 'sql'
            ELSE 'crs2' END AS type,
       CASE WHEN g.selector = 'members' AND g.group_type IS NULL THEN g.protocol_type END AS protocol_type,
       CASE WHEN g.selector = 'queue' OR pgcursus_internal.count_live_members(g.group_id) = 0 THEN NULL
            WHEN g.selector = 'members' THEN g.protocol
            ELSE 'range' END AS assignor
  FROM pgcursus_internal.group_definitions g
 WHERE g.registered;
