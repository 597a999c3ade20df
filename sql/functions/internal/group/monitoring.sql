-- Describing groups and their members, for the protocols' administrative requests and the views.
--
-- Problem
--   Each type of group stores its members' assignments differently: as a range, as bytes from the group's leader, or as
--   rows of group_assignments. Every protocol, view and metric must nevertheless report the same state for a group.
--
-- Design
--   group_state() derives the state from the group's row and its live members (group/membership.sql).
--   member_partitions() returns a member's partitions for every type of group. The describe_ and list_ functions each
--   return the shape that one request or view needs.
--
-- Invariants
--   * These functions neither write nor lock a group. An expired member may therefore still have its row, and
--     group_state() ignores such a member when it decides whether the group is empty.
--   * Readers can call visible_members() and visible_unread_time() directly, so these authorize the ticket's role themselves.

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

-- describe_groups_with_members: describes groups of all types with their members, for DescribeGroups and ListGroups.
--
-- Arguments: _groups  NULL: all groups, without members.
-- Returns:   one row per member, in order, or one row without member_id for an empty group. member_format names the
--            encoding of metadata and assignment. If it is NULL, the broker assigns partitions, and topics and
--            partitions hold the assignment.
-- Tables:    group_definitions, group_members, group_assignments, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_groups_with_members(_groups text[])
RETURNS TABLE (
  name text, state text, protocol_type text, protocol text, member_format text, member_id text, instance_id text,
  client_id text, client_host text, metadata bytea, assignment bytea, topics text[], partitions int[],
  group_type text, subscription text[])
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.name, group_state(g),
         CASE g.selector WHEN 'members' THEN g.protocol_type WHEN 'queue' THEN 'share' ELSE 'consumer' END,
         CASE g.selector WHEN 'members' THEN g.protocol WHEN 'queue' THEN 'uniform' ELSE 'range' END,
         g.member_format, m.member_id, m.instance_id, m.client_id, m.client_host,
         m.protocol_metadata[array_position(m.protocols, g.protocol)], m.assignment, held.topics, held.partitions,
         g.group_type, CASE g.group_type WHEN 'streams' THEN g.subscribed_topics ELSE m.topics || m.regex_topics END
    FROM groups_named(_groups) g
    LEFT JOIN LATERAL (SELECT l.* FROM live_members(g.group_id) l WHERE _groups IS NOT NULL) m ON true
    LEFT JOIN LATERAL (
      SELECT array_agg(p.topic ORDER BY p.topic, p.partition) AS topics,
             array_agg(p.partition ORDER BY p.topic, p.partition) AS partitions
        FROM (SELECT r.topic, r.partition
                FROM partitions_in_range(g.topics, g.partition_counts, m.first_position, m.position_count) r
               WHERE g.selector NOT IN ('members', 'queue')
              UNION ALL
              SELECT t.name, a.partition
                FROM group_assignments a
                JOIN topic_definitions t ON t.log_id = a.source_id
               WHERE g.group_type = 'consumer' AND a.group_id = g.group_id AND a.owner = m.member_id) p) held
      ON m.member_id IS NOT NULL
   ORDER BY g.name, m.member_id
$$;

-- describe_consumer_groups: describes groups for ConsumerGroupDescribe. Unknown groups are omitted.
--
-- Returns:   one row per member, sorted; one row without member_id for an empty group or one of another type. The current
--            and the target assignment are parallel arrays, sorted by log ID and partition. They omit deleted topics.
--            The current assignment includes the partitions that the member has yet to revoke.
-- Tables:    group_definitions, group_members, group_assignments, assignable_topics (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_consumer_groups(_groups text[])
RETURNS TABLE (
  name text, is_consumer_group boolean, state text, group_epoch bigint, assignment_epoch bigint, assignor text,
  member_id text, instance_id text, rack_id text, member_epoch bigint, client_id text, client_host text,
  is_classic boolean, topics text[], regex text, log_ids bigint[], partitions int[], log_names text[],
  target_log_ids bigint[], target_partitions int[], target_log_names text[])
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  WITH named AS MATERIALIZED (
    SELECT g.*, group_state(g) AS state FROM group_definitions g WHERE g.registered AND g.name = ANY (_groups)
  )
  SELECT g.name, g.group_type IS NOT DISTINCT FROM 'consumer', g.state, g.generation, g.assignment_epoch,
         coalesce(g.protocol, 'uniform'), m.member_id, m.instance_id, m.rack_id, m.member_epoch, m.client_id,
         m.client_host, m.protocols IS NOT NULL, m.topics, m.topic_regex, p.*
    FROM named g
    LEFT JOIN LATERAL members_of(g.group_id) m ON g.group_type = 'consumer'
   CROSS JOIN LATERAL (
     SELECT array_agg(r.source_id) FILTER (WHERE r.is_assigned), array_agg(r.partition) FILTER (WHERE r.is_assigned),
            array_agg(r.name) FILTER (WHERE r.is_assigned), array_agg(r.source_id) FILTER (WHERE r.is_target),
            array_agg(r.partition) FILTER (WHERE r.is_target), array_agg(r.name) FILTER (WHERE r.is_target)
       FROM (SELECT a.source_id, a.partition, t.name, a.owner = m.member_id AS is_assigned,
                    a.target = m.member_id AS is_target
               FROM group_assignments a
               JOIN assignable_topics t ON t.log_id = a.source_id
              WHERE a.group_id = m.group_id AND (a.owner = m.member_id OR a.target = m.member_id)
              ORDER BY a.source_id, a.partition) r) p
   ORDER BY g.name, m.member_id
$$;

-- describe_streams_groups: describes the streams groups among _groups, for StreamsGroupDescribe.
--
-- Returns:   one row per group, sorted by name. description is an object; streams_group_views.c reads it. Once the
--            group is ready, its internal topics have their actual partition counts.
-- Tables:    group_definitions, group_members, streams_groups, streams_subtopologies (read), and as encode_streams_tasks().
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_streams_groups(_groups text[])
RETURNS TABLE (name text, state text, description jsonb)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.name, group_state(g), jsonb_build_object(
           'epoch', g.generation, 'assignment_epoch', g.assignment_epoch, 'assignor', g.protocol,
           'topology_epoch', s.topology_epoch, 'subtopologies', streams_topology(g.group_id),
           'partition_counts', CASE WHEN s.status IS NULL THEN s.partition_counts END,
           'members', ARRAY(
             SELECT m.streams_metadata
                    || jsonb_build_object('id', m.member_id, 'epoch', m.member_epoch, 'instance_id', m.instance_id,
                                          'rack_id', m.rack_id, 'client_id', m.client_id, 'client_host', m.client_host,
                                          'process_id', m.process_id)
                    || (SELECT jsonb_object_agg(r.role, encode_streams_tasks(g.group_id, m.member_id, r.role))
                          FROM unnest('{active, standby, target_active, target_standby}'::text[]) AS r (role))
               FROM group_members m
              WHERE m.group_id = g.group_id
              ORDER BY m.member_id))
    FROM group_definitions g
    JOIN streams_groups s USING (group_id)
   WHERE g.name = ANY (_groups) AND g.registered AND g.group_type = 'streams'
   ORDER BY g.name
$$;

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
    LEFT JOIN LATERAL members_of(g.group_id) m ON true
    LEFT JOIN LATERAL member_partitions(g, m) p
      ON m.member_id IS NOT NULL
   WHERE g.name = _group AND g.registered
   ORDER BY m.member_id, array_position(g.topics, p.topic), p.partition;
  IF NOT FOUND THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  END IF;
END
$$;

-- list_groups: lists the names of the registered groups in bytewise order.
--
-- Tables:    group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_groups()
RETURNS TABLE (name text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.name FROM group_definitions g WHERE g.registered ORDER BY g.name
$$;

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
    FROM groups_named(_groups) g
    LEFT JOIN LATERAL (SELECT o.topic, o.partition, o.committed, o.earliest_offset, o.stable_offset
                         FROM every_group_lag o
                        WHERE o."group" = g.name AND o.committed IS NOT NULL
                       OFFSET 0) l ON true
   ORDER BY g.name COLLATE "C", l.topic COLLATE "C", l.partition
$$;

-- group_generation: returns a group's generation; NULL if the group does not exist.
--
-- Tables:    group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_generation(_group text)
RETURNS bigint
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.generation FROM group_definitions g WHERE g.name = _group AND g.registered
$$;

-- count_live_members: returns the number of a group's members that have not timed out.
--
-- Tables:    as live_members().
CREATE OR REPLACE FUNCTION pgcursus_internal.count_live_members(_group_id bigint)
RETURNS bigint
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT count(*) FROM live_members(_group_id)
$$;

-- visible_members: returns the live members of a group, for the view members. The views call it as their reader, who can
-- thus call it directly too.
-- Arguments: _ticket  from caller_ticket().
-- Returns:   no rows if the ticket's role may not describe the group. The views also check the session's role.
-- Tables:    group_definitions (read), and as live_members() and member_partitions().
CREATE OR REPLACE FUNCTION pgcursus_internal.visible_members(_ticket text, _group text)
RETURNS TABLE (
  member text, instance_id text, client_id text, host text, partitions bigint, assignment jsonb, joined_at timestamptz,
  last_heartbeat timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM verified_caller(_ticket);
  IF find_denial(caller_with_roles(ARRAY[substr(_ticket, 65)::name]), 'describe_group', 'group', _group) IS NULL THEN
    RETURN QUERY
    SELECT m.member_id, m.instance_id, nullif(m.client_id, ''), ltrim(m.client_host, '/'), a.partitions, a.assignment,
           m.joined_at, last_heartbeat_time(m)
      FROM group_definitions g, live_members(g.group_id) m
     CROSS JOIN LATERAL (
        SELECT coalesce(sum(cardinality(t.numbers)), 0) AS partitions,
               coalesce(jsonb_object_agg(t.topic, t.numbers), '{}') AS assignment
          FROM (SELECT p.topic, array_agg(p.partition ORDER BY p.partition) AS numbers
                  FROM member_partitions(g, m) p
                 GROUP BY p.topic) t) a
     WHERE g.name = _group AND g.registered;
  END IF;
END
$$;

-- member_partitions: returns the partitions that a member is consuming, whatever the type of its group.
--
-- Returns:   each partition once, and only those of the group's topics. A member of a share group has all partitions of
--            its subscription, and a member of a streams group the input partitions of its active tasks. The assignment
--            of a classic group is opaque, and so empty, unless its protocol type is "consumer".
-- Tables:    group_assignments, streams_subtopologies, assignable_topics (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.member_partitions(
  _g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members)
RETURNS TABLE (topic text, partition int)
LANGUAGE plpgsql STABLE ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _g.selector = 'queue' THEN
    RETURN QUERY
    SELECT t.name, generate_series(0, t.partition_count - 1)
      FROM topic_definitions t
     WHERE t.name = ANY (_m.topics) AND t.name = ANY (_g.topics);
  ELSIF _g.selector <> 'members' THEN
    RETURN QUERY SELECT r.* FROM partitions_in_range(_g.topics, _g.partition_counts, _m.first_position, _m.position_count) r;
  ELSIF _g.group_type = 'consumer' THEN
    RETURN QUERY
    SELECT t.name, a.partition
      FROM group_assignments a
      JOIN topic_definitions t ON t.log_id = a.source_id
     WHERE a.group_id = _g.group_id AND a.owner = _m.member_id AND t.name = ANY (_g.topics);
  ELSIF _g.group_type = 'streams' THEN
    RETURN QUERY
    SELECT DISTINCT t.name, a.partition
      FROM group_assignments a
      JOIN streams_subtopologies s USING (group_id, source_id)
      JOIN topic_definitions t ON t.name = ANY (s.input_topics) AND a.partition < t.partition_count
     WHERE a.group_id = _g.group_id AND a.owner = _m.member_id AND t.name = ANY (_g.topics);
  ELSIF _g.protocol_type = 'consumer' THEN
    RETURN QUERY
    SELECT DISTINCT t.name, p.partition
      FROM decode_classic_partitions(_m.assignment, false, CASE _g.member_format WHEN 'classic' THEN 4 ELSE 2 END) d
     CROSS JOIN LATERAL unnest(d.log_ids, d.partitions) AS p (log_id, partition)
      JOIN topic_definitions t ON t.log_id = p.log_id AND p.partition BETWEEN 0 AND t.partition_count - 1
     WHERE t.name = ANY (_g.topics);
  END IF;
END
$$;

-- topics_of_group: unnests a group's topics and their partition counts, with an estimate of one row instead of ten.
--
-- Granted to readers because the view group_lag calls it.
CREATE OR REPLACE FUNCTION pgcursus_internal.topics_of_group(_group text, _topics text[], _partition_counts int[])
RETURNS TABLE ("group" text, topic text, partitions int)
LANGUAGE plpgsql IMMUTABLE ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
BEGIN
  RETURN QUERY SELECT _group, t.* FROM unnest(_topics, _partition_counts) t;
END
$$;

-- visible_owners: returns the member of each assigned partition of a group, as an object with the keys TOPIC/PARTITION.
--
-- Arguments: as visible_members().
-- Tables:    as visible_members().
--
-- Granted to readers because the view group_lag calls it. Within that view, its estimated cost would make PostgreSQL compile the query.
CREATE OR REPLACE FUNCTION pgcursus_internal.visible_owners(_ticket text, _group text)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
BEGIN
  RETURN (SELECT jsonb_object_agg(a.topic || '/' || o.partition, m.member)
            FROM visible_members(_ticket, _group) m,
                 jsonb_each(m.assignment) AS a (topic, partitions),
                 jsonb_array_elements_text(a.partitions) AS o (partition));
END
$$;

-- visible_unread_time: returns first_unread_time() for the view group_lag, or NULL.
--
-- Arguments: _ticket  from caller_ticket().
-- Returns:   NULL also if the ticket's role may not see the topic's rows in that view.
-- Tables:    topic_definitions (read), and as first_unread_time().
--
-- Granted to readers because the view calls it.
CREATE OR REPLACE FUNCTION pgcursus_internal.visible_unread_time(_ticket text, _topic text, _partition int, _offset bigint)
RETURNS timestamptz
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _caller     pgcursus_internal.sql_caller := verified_caller(_ticket);
  _definition pgcursus_internal.topic_definitions;
BEGIN
  _caller.roles := ARRAY[substr(_ticket, 65)::name];  -- as in visible_members()
  SELECT t.* INTO _definition FROM topic_definitions t WHERE t.name = _topic COLLATE "default";
  IF NOT FOUND OR find_denial(_caller, 'describe_group', 'topic', _topic, _definition) IS NOT NULL THEN
    RETURN NULL;
  END IF;
  RETURN (SELECT u.appended_at FROM first_unread_time(_definition.log_id, _partition, _offset) u);
END
$$;

-- groups_named (private): returns the registered groups that have one of these names; NULL: all.
--
-- Tables:    group_definitions (read).
--
-- With "_groups IS NULL OR name = ANY (_groups)", the generic plan would read all groups to find one.
CREATE OR REPLACE FUNCTION pgcursus_internal.groups_named(_groups text[])
RETURNS SETOF pgcursus_internal.group_definitions
LANGUAGE sql STABLE
AS $$
  SELECT g.* FROM pgcursus_internal.group_definitions g WHERE g.registered AND g.name = ANY (_groups)
   UNION ALL
  SELECT g.* FROM pgcursus_internal.group_definitions g WHERE g.registered AND _groups IS NULL
$$;
