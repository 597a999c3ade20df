-- classic_group_member_error: validates a member's identity and generation.
--
-- Returns:   NULL if valid; otherwise unknown_group, unknown_member, fenced_instance or wrong_generation.
-- Tables:    group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_member_error(
  _g pgcursus_internal.group_definitions, _member text, _instance text, _generation bigint)
RETURNS text
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT CASE
           WHEN _g.registered IS NOT TRUE THEN 'unknown_group'
           WHEN _g.selector <> 'members' THEN 'unknown_member'
           WHEN EXISTS (SELECT FROM group_members m
                         WHERE m.group_id = _g.group_id AND m.instance_id = _instance AND m.member_id <> _member)
             THEN 'fenced_instance'
           WHEN NOT EXISTS (SELECT FROM group_members m
                             WHERE m.group_id = _g.group_id AND m.member_id = _member
                               AND (_instance IS NULL OR m.instance_id = _instance)) THEN 'unknown_member'
           WHEN _g.generation <> _generation THEN 'wrong_generation'
         END
$$;
