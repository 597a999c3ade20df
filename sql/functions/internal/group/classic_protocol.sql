-- The requests of classic groups: JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
--
-- Problem
--   In the classic protocol, the response to JoinGroup waits for all members, and the response to SyncGroup waits for
--   the leader's assignment. Kafka keeps those requests in the memory of one coordinator. Here the members may use
--   different brokers, and a function cannot wait for them while it holds the group's lock.
--
-- Design
--   classic_group_join_member() and classic_group_sync_member() lock the group, store the member's part in
--   group_members, and advance the rebalance (group/classic_rebalance.sql). If the phase is not complete, they return
--   the status wait. The broker repeats the call when it is notified, or after classic_group_retry_ms(). Each
--   repetition counts as a heartbeat.
--
--   classic_group_record_heartbeat() takes the group's lock only if a deadline has passed. Requests of a classic member
--   of a consumer group are passed on to group/consumer_migration.sql.
--
-- Invariants
--   * A waiting request can be repeated on any broker. classic_group_join_member() recognizes a member that it has
--     already added by the ID that the broker proposed.
--   * All members use the group's member_format (classic_group_register()), and have a protocol in common
--     (classic_group_supports_protocols()).
--   * A row of group_members without protocols belongs to a client that has only received its member ID (KIP-394). It
--     does not vote, and classic_group_join_result() omits it from the leader's list.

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
  IF _g.name IS NULL OR NOT classic_group_supports_protocols(_g, _member, _type, _protocols) THEN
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

-- classic_group_supports_protocols: tests whether all members of a locked group support one of these protocols.
--
-- Tables:    group_members (read).
--
-- As in Kafka, a member that joins again is also compared with its own earlier protocols. The members always share a protocol,
-- so the others need not be read if _member's protocols are unchanged.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_supports_protocols(
  _g pgcursus_internal.group_definitions, _member text, _type text, _protocols text[])
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _g.protocol_type IS DISTINCT FROM _type THEN
    RETURN NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id AND m.protocols IS NOT NULL);
  ELSIF (SELECT m.protocols FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member) = _protocols THEN
    RETURN true;
  END IF;
  RETURN EXISTS (SELECT FROM unnest(_protocols) AS p (name)
                  WHERE NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id AND p.name <> ALL (m.protocols)));
END
$$;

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

-- classic_group_record_heartbeat: handles a Heartbeat from a classic group member.
--
-- Returns:   status  NULL on success; rebalancing if the member must rejoin (the heartbeat still counts); or as
--            classic_group_member_error();
--            generation  NULL if the result must not be cached, because the member is waiting for partitions.
-- Tables:    group_definitions (read), group_members (locked), member_heartbeats (written), and as lock_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_record_heartbeat(
  _group text, _member text, _instance text, _generation bigint, OUT status text, OUT group_id bigint,
  OUT generation bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _g pgcursus_internal.group_definitions;
  _m pgcursus_internal.group_members;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);  -- a lost heartbeat is harmless: see member_expiry_cutoff()
  SELECT g.* INTO _g FROM group_definitions g WHERE g.name = _group;
  IF _g.phase_deadline <= clock_timestamp() THEN
    _g := lock_group(_group);
  END IF;
  status := classic_group_member_error(_g, _member, _instance, _generation);
  group_id := _g.group_id;
  generation := _g.generation;
  IF status IS NULL THEN
    IF current_setting('transaction_read_only')::boolean THEN  -- no member expires meanwhile, so it can keep reading
      SELECT m.* INTO _m FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member;
    ELSE
      SELECT m.* INTO _m FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member FOR NO KEY UPDATE;
      IF FOUND THEN
        PERFORM store_heartbeat(_g.group_id, _member);
      END IF;
    END IF;
    IF _g.group_type IS NULL THEN
      status := CASE WHEN _g.phase = 'joining' THEN 'rebalancing' END;
    ELSE
      -- The member's row lock excludes its own join, but the group may have changed while this call waited for it.
      SELECT g.* INTO _g FROM group_definitions g WHERE g.name = _group;
      status := CASE WHEN _g.group_type IS NULL THEN 'rebalancing'
                     WHEN consumer_group_classic_must_rejoin(_g, _m) THEN 'rebalancing' END;
      generation := CASE WHEN is_member_reconciled(_g, _m) THEN _g.generation END;
    END IF;
  END IF;
END
$$;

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

-- classic_group_register (private): registers a group as a classic group, or converts an empty one.
--
-- Arguments: _current  the locked row; NULL if the name was never registered.
-- Returns:   the group's row; NULL if it is a queue or has members of another protocol.
-- Errors:    as store_group().
-- Tables:    group_definitions (written), group_members (read).
--
-- Conversion keeps the ID, generation and offsets, so an application can switch protocols with a restart. A queue has
-- no committed offsets to carry over.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_register(_current pgcursus_internal.group_definitions, _group text, _format text)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF _current.registered IS NOT TRUE THEN
    _current := store_group(_current, _group, 'members', '', '{}');
  ELSIF _current.selector = 'members' AND _current.member_format = _format THEN
    RETURN _current;
  ELSIF _current.selector = 'queue' OR EXISTS (SELECT FROM group_members m WHERE m.group_id = _current.group_id) THEN
    RETURN NULL;
  END IF;
  UPDATE group_definitions g
     SET (selector, selector_text, member_format, protocol_type, protocol, leader_id, phase, phase_deadline, group_type) =
         ('members', '', _format, NULL, NULL, NULL, NULL, NULL, NULL)
   WHERE g.name = _group
  RETURNING g.* INTO STRICT _current;
  RETURN _current;
END
$$;

-- classic_group_join_result (private): builds the JoinGroup result for a member; _m is NULL if it has been removed.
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

-- classic_group_retry_ms (private): returns the milliseconds after which a waiting member's request must be retried.
--
-- That is the phase deadline or a third of the session timeout, if sooner: each retry counts as a heartbeat.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_retry_ms(_g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members)
RETURNS int
LANGUAGE sql STABLE
AS $$
  SELECT greatest(1, least(_m.session_timeout_ms / 3,
                           ceil(extract(epoch FROM _g.phase_deadline - clock_timestamp()) * 1000)))::int
$$;

-- classic_group_member_error (private): validates a member's identity and generation.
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
