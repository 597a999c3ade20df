-- classic_group_sync_member: handles SyncGroup: stores the leader's assignments and returns the member's own.
--
-- Arguments: _type, _protocol  the protocol type and name, which must match the group's unless NULL;
--            _members, _assignments  the leader's assignment for each member, as parallel arrays.
-- Returns:   status is done, wait (as in classic_group_join_member()), inconsistent, rebalancing, or as classic_group_member_error().
-- Tables:    group_definitions, group_members (written).
--
-- A follower also gets its assignment while the next generation is joining. It is woken by a notification, so a leader
-- that rejoins at once (KIP-429) often overtakes it.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_sync_member(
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
  _result.member_id := _member;
  _result.status := classic_group_member_error(_g, _member, _instance, _generation);
  IF _result.status IS NULL AND _g.group_type IS NOT NULL THEN
    RETURN consumer_group_classic_sync(_g, _member, _type, _protocol);
  ELSIF _result.status IS NULL AND (_type <> _g.protocol_type OR _protocol <> _g.protocol) THEN
    _result.status := 'inconsistent';
  END IF;
  IF _result.status IS NOT NULL THEN
    RETURN _result;
  END IF;
  UPDATE group_members m SET (last_heartbeat, has_synced) = (clock_timestamp(), true)
   WHERE m.group_id = _g.group_id AND m.member_id = _member;
  IF _g.phase = 'syncing' AND _g.leader_id = _member THEN
    UPDATE group_members m
       SET assignment = coalesce(_assignments[array_position(_members, m.member_id)], '')
     WHERE m.group_id = _g.group_id;
    UPDATE group_definitions g SET (phase, phase_deadline) = ('stable', NULL)
     WHERE g.name = _group
    RETURNING g.* INTO STRICT _g;
    PERFORM notify_brokers('control', 'group ' || _group);
  ELSE
    _g := classic_group_advance(_g);
  END IF;
  SELECT m.* INTO _m FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member;
  _result.group_id := _g.group_id;
  _result.generation := _g.generation;
  _result.protocol_type := _g.protocol_type;
  _result.protocol := _g.protocol;
  IF _g.phase = 'stable' OR (_m.assignment IS NOT NULL AND _g.leader_id <> _member) THEN
    _result.status := 'done';
    _result.assignment := coalesce(_m.assignment, '');
  ELSIF _g.phase = 'syncing' THEN
    _result.status := 'wait';
    _result.wait_ms := classic_group_retry_ms(_g, _m);
  ELSE
    _result.status := 'rebalancing';
  END IF;
  RETURN _result;
END
$$;
