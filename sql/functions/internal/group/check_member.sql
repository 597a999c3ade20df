-- check_member: verifies that a group and member exist and, unless _generation is NULL, that the generation is current.
--
-- Errors:    PC001 group_not_found {group}, member_not_found {member, group}, wrong_generation
--            {current, requested, group, member}.
-- Tables:    group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_member(
  _group pgcursus_internal.group_definitions, _name text, _member text, _generation bigint)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _group.registered IS NOT TRUE THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _name));
  END IF;
  PERFORM FROM group_members m WHERE m.group_id = _group.group_id AND m.member_id = _member;
  IF NOT FOUND THEN
    PERFORM raise_error('member_not_found', jsonb_build_object('member', _member, 'group', _name));
  END IF;
  IF _generation <> _group.generation THEN
    PERFORM raise_error('wrong_generation', jsonb_build_object(
      'current', _group.generation, 'requested', _generation, 'group', _name,
      'member', _member));
  END IF;
END
$$;
