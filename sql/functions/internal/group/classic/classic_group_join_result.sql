-- classic_group_join_result: builds the JoinGroup result for a member; _m is NULL if it has been removed.
--
-- Returns:   status is done, wait or unknown_member. Only the leader receives the member list, with itself first and
--            the others by join time, because some assignors depend on that order.
-- Tables:    group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_join_result(_g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members)
RETURNS pgcursus_internal.classic_group_response
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _result classic_group_response;
BEGIN
  _result.member_id := _m.member_id;
  IF _m.member_id IS NULL THEN
    _result.status := 'unknown_member';
  ELSIF _g.phase = 'joining' OR _m.joined_generation IS DISTINCT FROM _g.generation THEN
    _result.status := 'wait';
    _result.wait_ms := classic_group_retry_ms(_g, _m);
  ELSE
    _result.status := 'done';
    _result.group_id := _g.group_id;
    _result.generation := _g.generation;
    _result.protocol_type := _g.protocol_type;
    _result.protocol := _g.protocol;
    _result.leader_id := _g.leader_id;
    _result.skips_assignment := false;
    IF _m.member_id = _g.leader_id THEN
      SELECT array_agg(o.member_id), array_agg(o.instance_id), array_agg(o.metadata)
        INTO _result.members, _result.instances, _result.metadata
        FROM (SELECT o.member_id, o.instance_id,
                     o.protocol_metadata[array_position(o.protocols, _g.protocol)] AS metadata
                FROM group_members o
               WHERE o.group_id = _g.group_id AND o.protocols IS NOT NULL
               ORDER BY o.member_id = _g.leader_id DESC, o.joined_at, o.member_id) o;
    END IF;
  END IF;
  RETURN _result;
END
$$;
