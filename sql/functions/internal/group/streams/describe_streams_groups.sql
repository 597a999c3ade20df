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
