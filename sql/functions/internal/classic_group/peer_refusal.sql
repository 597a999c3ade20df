-- peer_refusal: why a member may not do what it asks for.
--
-- Arguments: _g  the group; NULL: there is none; _member; _instance  NULL: none;
--            _generation  what it takes for the current one.
-- Returns:   unknown_group, unknown_member, fenced_instance, wrong_generation, or NULL: it may.
-- Errors:    none.
-- Tables:    group_members (read).
CREATE OR REPLACE FUNCTION pgcursus.peer_refusal(
  _g pgcursus.group_definitions, _member text, _instance text, _generation bigint)
RETURNS text
LANGUAGE sql STABLE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT CASE
           WHEN _g.registered IS NOT TRUE THEN 'unknown_group'
           WHEN _g.selector <> 'members' THEN 'unknown_member'
           WHEN EXISTS (SELECT FROM group_members m
                         WHERE m.group_id = _g.group_id AND m.instance_id = _instance AND m.member_id <> _member)
             THEN 'fenced_instance'
           WHEN NOT EXISTS (SELECT FROM group_members m
                             WHERE m.group_id = _g.group_id AND m.member_id = _member) THEN 'unknown_member'
           WHEN _g.generation <> _generation THEN 'wrong_generation'
         END
$$;
