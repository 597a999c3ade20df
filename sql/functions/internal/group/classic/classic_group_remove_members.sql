-- classic_group_remove_members: handles LeaveGroup for members identified by member ID or, where that is '', by instance ID.
--
-- Returns:   one status per member: NULL on success, unknown_group, unknown_member or fenced_instance.
-- Tables:    group_definitions, group_members (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_remove_members(_group text, _members text[], _instances text[])
RETURNS text[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _g        pgcursus_internal.group_definitions := lock_group(_group);
  _results  pg_catalog.text[] := '{}'::text[];
  _result   pg_catalog.text;
  _has_left boolean := false;
BEGIN
  FOR _index IN 1 .. cardinality(_members) LOOP
    _result := CASE WHEN _members[_index] = '' AND _g.selector = 'members' THEN NULL
                    ELSE classic_group_member_error(_g, _members[_index], _instances[_index], NULL) END;
    IF _result IS NULL THEN
      DELETE FROM group_members m
       WHERE m.group_id = _g.group_id
         AND CASE WHEN _members[_index] = '' THEN m.instance_id = _instances[_index]
                  ELSE m.member_id = _members[_index] END;
      IF FOUND THEN
        _has_left := true;
      ELSE
        _result := 'unknown_member';
      END IF;
    END IF;
    _results := array_append(_results, _result);
  END LOOP;
  IF _has_left AND _g.group_type IS NOT NULL THEN
    PERFORM rebalance_group(_group);
  ELSIF _has_left THEN
    IF _g.phase IN ('syncing', 'stable') AND EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id) THEN
      _g := classic_group_begin_join(_g, NULL);
    END IF;
    PERFORM classic_group_advance(_g);
  END IF;
  RETURN _results;
END
$$;
