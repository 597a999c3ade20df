-- classic_group_sync_late: like classic_group_sync_member(), but also returns assignments while the next generation is joining.
--
-- Tables:    as classic_group_sync_member().
--
-- It never returns rebalancing; the member learns of the rebalance from its next heartbeat. If the leader has
-- been removed before it sent the assignments, they are empty.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_sync_late(
  _group text, _member text, _instance text, _generation bigint, _type text, _protocol text,
  _members text[], _assignments bytea[])
RETURNS pgcursus_internal.classic_group_response
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _g      pgcursus_internal.group_definitions := lock_group(_group);
  _m      pgcursus_internal.group_members;
  _result pgcursus_internal.classic_group_response;
BEGIN
  IF _g.phase IS DISTINCT FROM 'joining' OR classic_group_member_error(_g, _member, _instance, _generation) IS NOT NULL THEN
    RETURN classic_group_sync_member(_group, _member, _instance, _generation, _type, _protocol, _members, _assignments);
  END IF;
  IF _g.leader_id = _member AND cardinality(_members) > 0 THEN
    UPDATE group_members m
       SET assignment = coalesce(_assignments[array_position(_members, m.member_id)], '')
     WHERE m.group_id = _g.group_id AND m.assignment IS NULL;
    PERFORM notify_brokers('control', 'group ' || _group);
  END IF;
  UPDATE group_members m SET last_heartbeat = clock_timestamp()
   WHERE m.group_id = _g.group_id AND m.member_id = _member
  RETURNING m.* INTO _m;
  _result.member_id := _member;
  _result.group_id := _g.group_id;
  _result.generation := _g.generation;
  _result.status := CASE WHEN _m.assignment IS NULL AND classic_group_member_error(_g, _g.leader_id, NULL, NULL) IS NULL
                         THEN 'wait' ELSE 'done' END;
  _result.assignment := CASE _result.status WHEN 'done' THEN coalesce(_m.assignment, '') END;
  _result.wait_ms := classic_group_retry_ms(_g, _m);
  RETURN _result;
END
$$;
