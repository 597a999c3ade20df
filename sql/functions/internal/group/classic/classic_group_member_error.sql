-- classic_group_member_error: validates a member's identity and generation.
--
-- Arguments: _generation  NULL: any member is valid, even one that does not use the classic protocol.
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
           WHEN own.member_id IS NULL THEN 'unknown_member'
           WHEN _instance IS NOT NULL AND own.instance_id IS DISTINCT FROM _instance THEN 'unknown_member'
           WHEN _generation IS NULL THEN NULL
           WHEN _g.group_type IS NOT NULL AND own.protocols IS NULL THEN 'unknown_member'
           WHEN coalesce(own.member_epoch, _g.generation) <> _generation THEN 'wrong_generation'
         END
    FROM (SELECT) one
    LEFT JOIN group_members own ON own.group_id = _g.group_id AND own.member_id = _member
$$;
