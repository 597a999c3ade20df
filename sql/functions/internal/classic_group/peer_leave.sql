-- peer_leave: handles LeaveGroup for members identified by member ID or, where that is '', by instance ID.
--
-- Returns:   one status per member: NULL on success, unknown_group, unknown_member or fenced_instance.
-- Tables:    group_definitions, group_members (written).
CREATE OR REPLACE FUNCTION pgcursus.peer_leave(_group text, _members text[], _instances text[])
RETURNS text[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _g        group_definitions := lock_group(_group);
  _answers  text[] := '{}'::text[];
  _answer   text;
  _has_left boolean := false;
BEGIN
  FOR _place IN 1 .. cardinality(_members) LOOP
    _answer := CASE WHEN _members[_place] = '' AND _g.selector = 'members' THEN NULL
                    ELSE peer_refusal(_g, _members[_place], _instances[_place], _g.generation) END;
    IF _answer IS NULL THEN
      DELETE FROM group_members m
       WHERE m.group_id = _g.group_id
         AND CASE WHEN _members[_place] = '' THEN m.instance_id = _instances[_place]
                  ELSE m.member_id = _members[_place] END;
      IF FOUND THEN
        _has_left := true;
      ELSE
        _answer := 'unknown_member';
      END IF;
    END IF;
    _answers := array_append(_answers, _answer);
  END LOOP;
  IF _has_left THEN
    PERFORM peer_go_on(_g);
  END IF;
  RETURN _answers;
END
$$;
