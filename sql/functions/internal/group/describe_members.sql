-- describe_members: describes a group with its members' protocol metadata.
--
-- Returns:   one row per member, joined members first; one row without member_id for an empty group; no rows for an
--            unknown group. The classic protocol's columns are NULL if the broker assigns partitions.
-- Tables:    group_definitions, group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_members(_group text)
RETURNS TABLE (
  selector text, topics text[], generation bigint, member_format text, protocol_type text, protocol text, phase text,
  leader_id text, member_id text, instance_id text, client_id text, client_host text, joined_generation bigint,
  metadata bytea, assignment bytea)
LANGUAGE sql STABLE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT g.selector, g.topics, g.generation, g.member_format, g.protocol_type, g.protocol, g.phase, g.leader_id,
         m.member_id, m.instance_id, m.client_id, m.client_host, m.joined_generation,
         m.protocol_metadata[array_position(m.protocols, g.protocol)], m.assignment
    FROM group_definitions g
    LEFT JOIN group_members m USING (group_id)
   WHERE g.name = _group AND g.registered
   ORDER BY m.joined_generation IS NULL, m.member_id
$$;
