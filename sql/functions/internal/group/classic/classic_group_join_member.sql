-- classic_group_join_member: handles JoinGroup for a classic group, in which the members compute the assignment.
--
-- Arguments: _member         the member ID; '' for a new member, which is given _new_member;
--            _instance       the static member's instance ID (KIP-345), or NULL;
--            _format         the encoding of the metadata, which must be the same for all members;
--            _type, _protocols, _metadata  the protocol type, and the supported protocols in order of preference with
--              their metadata;
--            _topics         the subscription; NULL if unknown;
--            _needs_id       whether a new member must repeat the request with its ID (KIP-394);
--            _skips          whether a static leader supports skipping the assignment (KIP-814);
--            _first_wait_ms  the initial rebalance delay, restarted by each new member.
-- Returns:   status is done, id_needed, unknown_member, fenced_instance, inconsistent or wait. After wait, call again
--            with the returned member_id when a group notification arrives or wait_ms has passed.
-- Errors:    as store_group() and check_group_size().
-- Tables:    group_definitions, group_members (written).
--
-- Runs at READ COMMITTED, so statements after the lock see the previous holder's changes.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_join_member(
  _group text, _member text, _new_member text, _instance text, _client_id text, _client_host text,
  _session_ms int, _rebalance_ms int, _format text, _type text, _protocols text[], _metadata bytea[],
  _topics text[], _needs_id boolean, _skips boolean, _first_wait_ms int)
RETURNS pgcursus_internal.classic_group_response
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _g           pgcursus_internal.group_definitions := lock_group(_group);
  _m           pgcursus_internal.group_members;
  _result      pgcursus_internal.classic_group_response;
  _replaced    pg_catalog.text;  -- the previous member ID of a returning static member
  _has_changed boolean;          -- the member is new or its protocols have changed
BEGIN
  -- A retry after a lost response.
  IF _member = '' AND EXISTS (SELECT FROM group_members m
                               WHERE m.group_id = _g.group_id AND m.member_id = _new_member) THEN
    _member := _new_member;
  END IF;
  _result.member_id := _member;
  IF _g.group_type = 'consumer' AND _format = 'classic' AND _type = 'consumer' AND cardinality(_protocols) > 0
     AND EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id) THEN
    RETURN consumer_group_classic_join(_g, _member, _new_member, _instance, _client_id, _client_host, _session_ms,
                                       _rebalance_ms, _protocols, _metadata, _topics, _needs_id);
  END IF;
  IF _g.registered IS NOT TRUE AND _member <> '' THEN
    _result.status := 'unknown_member';
    RETURN _result;
  END IF;
  IF coalesce(_type, '') = '' OR coalesce(cardinality(_protocols), 0) = 0 THEN
    _result.status := 'inconsistent';
    RETURN _result;
  END IF;
  _g := classic_group_register(_g, _group, _format);
  IF _g.name IS NULL OR NOT classic_group_supports_protocols(_g, _type, _protocols) THEN
    _result.status := 'inconsistent';
    RETURN _result;
  END IF;

  IF _instance IS NOT NULL THEN
    SELECT m.* INTO _m FROM group_members m WHERE m.group_id = _g.group_id AND m.instance_id = _instance;
  ELSIF _member <> '' THEN
    SELECT m.* INTO _m FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member;
  END IF;
  IF _member <> '' AND _m.member_id IS DISTINCT FROM _member THEN
    _result.status := CASE WHEN _m.member_id IS NULL THEN 'unknown_member' ELSE 'fenced_instance' END;
    RETURN _result;
  END IF;

  IF _member = '' AND _m.member_id IS NULL THEN
    PERFORM check_group_size(_g);
    INSERT INTO group_members AS n (group_id, member_id, instance_id, session_timeout_ms)
    VALUES (_g.group_id, _new_member, _instance, _session_ms)
    RETURNING n.* INTO _m;
    IF _g.phase = 'joining' AND _g.emptied_at IS NOT NULL THEN
      -- Each new member restarts the initial rebalance delay, up to the rebalance timeout.
      UPDATE group_definitions g
         SET phase_deadline = least(clock_timestamp() + _first_wait_ms * interval '1 millisecond',
                                    (SELECT min(m.joined_at) + max(coalesce(m.rebalance_timeout_ms, m.session_timeout_ms))
                                                               * interval '1 millisecond'
                                       FROM group_members m WHERE m.group_id = _g.group_id))
       WHERE g.name = _group
      RETURNING g.* INTO _g;
    END IF;
    IF _needs_id AND _instance IS NULL THEN
      _result.status := 'id_needed';
      _result.member_id := _new_member;
      RETURN _result;
    END IF;
  ELSIF _member = '' THEN
    _replaced := _m.member_id;
    IF _g.leader_id = _replaced THEN
      UPDATE group_definitions g SET leader_id = _new_member WHERE g.name = _group RETURNING g.* INTO _g;
    END IF;
  END IF;
  _has_changed := _m.protocols IS DISTINCT FROM _protocols OR _m.protocol_metadata IS DISTINCT FROM _metadata;
  UPDATE group_members m
     SET (member_id, client_id, client_host, session_timeout_ms, rebalance_timeout_ms, protocols, protocol_metadata,
          topics, last_heartbeat) =
         (CASE WHEN _member = '' THEN _new_member ELSE _member END, _client_id, _client_host, _session_ms,
          _rebalance_ms, _protocols, _metadata, _topics, clock_timestamp())
   WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id
  RETURNING m.* INTO _m;
  _g := classic_group_add_subscription(_g, _topics, _type);  -- an unchanged subscription may name a new topic

  IF _replaced IS NOT NULL AND _g.phase = 'stable' AND classic_group_select_protocol(_g.group_id, _g.leader_id) = _g.protocol THEN
    -- The static member resumes without a rebalance. The notification fences its old member ID.
    PERFORM notify_brokers('control', 'group ' || _group);
    _result := classic_group_join_result(_g, _m);
    IF _g.leader_id = _m.member_id AND NOT _skips THEN
      _result.leader_id := _replaced;
      _result.members := NULL;
    END IF;
    _result.skips_assignment := _g.leader_id = _m.member_id AND _skips;
    RETURN _result;
  END IF;

  IF _g.phase IS NULL THEN
    _g := classic_group_begin_join(_g, _first_wait_ms);
  ELSIF (_g.phase IN ('syncing', 'stable')
         AND (_has_changed OR _replaced IS NOT NULL OR _m.joined_generation IS DISTINCT FROM _g.generation))
        OR (_g.phase = 'stable' AND _g.leader_id = _m.member_id) THEN
    _g := classic_group_begin_join(_g, NULL);
  END IF;
  IF _g.phase = 'joining' THEN
    UPDATE group_members m SET joined_generation = _g.generation + 1
     WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id;
  END IF;
  _g := classic_group_advance(_g);
  SELECT m.* INTO _m FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id;
  RETURN classic_group_join_result(_g, _m);
END
$$;
