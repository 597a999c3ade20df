-- Online migration between classic groups and consumer groups (KIP-848), and groups with both kinds of member.
--
-- Problem
--   An application changes its group protocol in a rolling restart, during which the group has members of both
--   protocols. A classic group stores its assignments as bytes that the leader has encoded, whereas a consumer group
--   needs to know the owner of each partition.
--
-- Design
--   When the first member of the consumer protocol joins, consumer_group_upgrade() decodes the stored assignments with
--   decode_classic_partitions() into rows of group_assignments. The remaining classic members are then reconciled like
--   any other. consumer_group_classic_join() treats JoinGroup as a heartbeat, consumer_group_classic_sync() returns the
--   current assignment, and consumer_group_classic_must_rejoin() decides when Heartbeat asks for another join.
--   consumer_group_downgrade() reverses the conversion when only classic members are left.
--
-- Invariants
--   * In a consumer group, a member is classic exactly if its row has protocols. Its generation is its member epoch.
--   * Both conversions run in one transaction under the group's lock. They keep the members' partitions and epochs, so
--     a member can commit offsets before it joins again.
--   * decode_classic_partitions() returns NULL instead of raising an error for a client's malformed bytes, and
--     consumer_group_upgrade() then leaves the group unchanged.

-- consumer_group_upgrade: converts a locked classic group with members to a consumer group (KIP-848, online upgrade).
--
-- Returns:   the group's row; NULL if its members are not Kafka consumers, or a custom assignor passes data to them.
-- Tables:    group_definitions, group_members, group_assignments (written).
--
-- A member owns its assignment. Until it rejoins, a cooperative member may also still own the partitions that it
-- reported when it last joined.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_upgrade(_g pgcursus_internal.group_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF (_g.selector = 'members' AND _g.member_format = 'classic' AND _g.protocol_type = 'consumer') IS NOT TRUE
     OR EXISTS (SELECT
                  FROM group_members m,
                       decode_classic_partitions(m.assignment, false) a,
                       decode_classic_partitions(m.protocol_metadata[1], true) o
                 WHERE m.group_id = _g.group_id AND m.protocols IS NOT NULL
                   AND (m.topics IS NULL OR a.log_ids IS NULL OR o.log_ids IS NULL
                        OR (a.has_user_data AND _g.protocol NOT IN ('range', 'roundrobin', 'sticky', 'cooperative-sticky')))) THEN
    RETURN NULL;
  END IF;
  -- A member that only has its ID so far can still join with it.
  DELETE FROM group_members m WHERE m.group_id = _g.group_id AND m.protocols IS NULL;
  INSERT INTO group_assignments (group_id, source_id, partition, target, owner, owner_epoch)
  SELECT _g.group_id, p.log_id, p.partition, m.member_id, m.member_id, _g.generation
    FROM group_members m
   CROSS JOIN LATERAL (VALUES (m.assignment, false), (m.protocol_metadata[1], true)) AS s (bytes, is_subscription)
   CROSS JOIN LATERAL decode_classic_partitions(s.bytes, s.is_subscription) d
   CROSS JOIN LATERAL unnest(d.log_ids, d.partitions) AS p (log_id, partition)
    JOIN assignable_topics t ON t.log_id = p.log_id AND p.partition BETWEEN 0 AND t.partition_count - 1
   WHERE m.group_id = _g.group_id
   ORDER BY s.is_subscription
      ON CONFLICT DO NOTHING;
  UPDATE group_members m SET (member_epoch, assignment) = (coalesce(m.member_epoch, _g.generation), NULL)
   WHERE m.group_id = _g.group_id;
  UPDATE group_definitions g
     SET (group_type, assignment_epoch, member_format, protocol, leader_id, phase, phase_deadline, metadata_hash) =
         ('consumer', g.generation, NULL, NULL, NULL, NULL, NULL, NULL)
   WHERE g.name = _g.name
  RETURNING g.* INTO STRICT _g;
  RETURN bump_group_epoch(_g);
END
$$;

-- consumer_group_classic_join: handles JoinGroup in a locked consumer group that has members.
--
-- Arguments: as classic_group_join_member().
-- Returns:   as classic_group_join_member(). The generation is the member epoch, and there is no leader.
-- Errors:    as check_group_size().
-- Tables:    as consumer_group_heartbeat().
--
-- The join acts as a heartbeat that reports the partitions in the member's subscription as owned.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_classic_join(
  _g pgcursus_internal.group_definitions, _member text, _new_member text, _instance text, _client_id text,
  _client_host text, _session_ms int, _rebalance_ms int, _protocols text[], _metadata bytea[], _topics text[],
  _needs_id boolean)
RETURNS pgcursus_internal.classic_group_response
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _owned       record := decode_classic_partitions(_metadata[1], true);
  _m           group_members;
  _new         group_members;
  _has_changed boolean;
  _result      classic_group_response;
BEGIN
  _result.member_id := coalesce(nullif(_member, ''), _new_member);
  SELECT m.* INTO _m
    FROM group_members m
   WHERE m.group_id = _g.group_id AND CASE WHEN _instance IS NULL THEN m.member_id = _member ELSE m.instance_id = _instance END;
  _result.status := CASE
    WHEN _topics IS NULL OR _owned.log_ids IS NULL
         OR NOT classic_group_supports_protocols(_g, NULL, 'consumer', _protocols) THEN 'inconsistent'
    WHEN _member = '' THEN CASE WHEN _needs_id AND _instance IS NULL THEN 'id_needed' END
    WHEN _m.member_id <> _member THEN 'fenced_instance'
    WHEN CASE WHEN _m.member_id IS NULL THEN _instance IS NOT NULL ELSE _m.protocols IS NULL END THEN 'unknown_member' END;
  IF _result.status IS NOT NULL THEN
    _result.member_id := CASE _result.status WHEN 'id_needed' THEN _new_member ELSE _member END;
    RETURN _result;
  END IF;

  _m := admit_member(_g, _m, _result.member_id, _instance);
  _new := _m;
  SELECT _client_id, _client_host, _session_ms, _rebalance_ms, _protocols, _metadata, _topics, NULL, NULL::text[], NULL
    INTO _new.client_id, _new.client_host, _new.session_timeout_ms, _new.rebalance_timeout_ms, _new.protocols,
         _new.protocol_metadata, _new.topics, _new.topic_regex, _new.regex_topics, _new.server_assignor;
  _has_changed := consumer_group_update_member(_m, _new);
  IF consumer_group_downgrade(_g) THEN  -- it has replaced the last static member that used the consumer protocol
    PERFORM begin_rebalance(_g.name);
    _result.status := 'wait';
    _result.wait_ms := 1;
    RETURN _result;
  END IF;
  _g := consumer_group_refresh(_g, _has_changed, 0);
  _result.generation := (reconcile_member(_g, _new, _owned.log_ids, _owned.partitions)).epoch;
  _result.status := 'done';
  _result.group_id := _g.group_id;
  _result.protocol_type := 'consumer';
  _result.protocol := _protocols[1];
  _result.leader_id := '';
  _result.skips_assignment := false;
  RETURN _result;
END
$$;

-- consumer_group_classic_sync: handles SyncGroup from a valid classic member of a locked consumer group.
--
-- Arguments: as classic_group_sync_member().
-- Returns:   status is done or inconsistent.
-- Tables:    group_members (written), and as encode_classic_assignment().
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_classic_sync(
  _g pgcursus_internal.group_definitions, _member text, _type text, _protocol text)
RETURNS pgcursus_internal.classic_group_response
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _protocols text[];
  _result    classic_group_response;
BEGIN
  UPDATE group_members m SET last_heartbeat = clock_timestamp()
   WHERE m.group_id = _g.group_id AND m.member_id = _member
  RETURNING m.protocols, m.member_epoch INTO _protocols, _result.generation;
  _result.status := CASE WHEN _type <> 'consumer' OR _protocol <> ALL (_protocols) THEN 'inconsistent' ELSE 'done' END;
  _result.member_id := _member;
  _result.group_id := _g.group_id;
  _result.protocol_type := 'consumer';
  _result.protocol := coalesce(_protocol, _protocols[1]);
  _result.assignment := encode_classic_assignment(_g.group_id, _member);
  RETURN _result;
END
$$;

-- consumer_group_classic_must_rejoin: tests whether a classic member of a consumer group can make progress by rejoining.
--
-- Tables:    group_members (written), group_assignments (read).
--
-- If so, its rebalance timeout starts. A member that waits for partitions rejoins only when all of them are free,
-- because an eager member stops consuming at each rejoin.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_classic_must_rejoin(_g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _m.member_epoch = _g.generation AND _m.rebalancing_since IS NULL
     AND (SELECT bool_and(a.owner IS NULL)
            FROM group_assignments a
           WHERE a.group_id = _g.group_id AND a.target = _m.member_id AND a.owner IS DISTINCT FROM a.target) IS NOT TRUE THEN
    RETURN false;
  END IF;
  UPDATE group_members m SET rebalancing_since = clock_timestamp()
   WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id AND m.rebalancing_since IS NULL;
  RETURN true;
END
$$;

-- consumer_group_downgrade: converts a locked consumer group to a classic group if it has only classic members left.
--
-- Returns:   whether it did. The caller then starts a rebalance.
-- Tables:    group_definitions, group_members, group_assignments (written).
--
-- Members keep their epochs until that rebalance completes, so they can commit before they rejoin.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_downgrade(_g pgcursus_internal.group_definitions)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF (SELECT bool_and(m.protocols IS NOT NULL) FROM group_members m WHERE m.group_id = _g.group_id) IS NOT TRUE THEN
    RETURN false;
  END IF;
  UPDATE group_members m
     SET (assignment, has_synced, joined_generation, rebalancing_since) =
         (encode_classic_assignment(m.group_id, m.member_id), true, _g.generation, NULL)
   WHERE m.group_id = _g.group_id;
  DELETE FROM group_assignments a WHERE a.group_id = _g.group_id;
  UPDATE group_definitions g
     SET (group_type, member_format, phase, protocol) =
         (NULL, 'classic', 'stable', classic_group_select_protocol(g.group_id, NULL))
   WHERE g.name = _g.name;
  RETURN true;
END
$$;

-- decode_classic_partitions: reads the partitions of a classic member's subscription (those that it owns) or assignment.
--
-- Arguments: _bytes  a ConsumerProtocolSubscription or ConsumerProtocolAssignment; NULL or empty: no partitions;
--            _count_size  the size of the topic count in bytes, which depends on the group's member_format.
-- Returns:   log_ids, partitions  parallel arrays without unknown topics; NULL if _bytes is malformed or exceeds 1 MiB;
--            has_user_data        whether an assignment carries data of its assignor.
-- Tables:    assignable_topics (read).
--
-- The views, and the conversion of a group in one transaction, need bytes that brokers have stored, so they are decoded here.
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_classic_partitions(
  _bytes bytea, _is_subscription boolean, _count_size int DEFAULT 4,
  OUT log_ids bigint[], OUT partitions int[], OUT has_user_data boolean)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _at        int := 2 + _count_size;  -- after the version and the length of the first array
  _length    int;
  _log_id    bigint;
  _partition int;
BEGIN
  IF octet_length(_bytes) > 1048576 THEN
    RETURN;
  END IF;
  SELECT '{}'::bigint[], '{}'::int[], false INTO log_ids, partitions, has_user_data;
  IF coalesce(_bytes, '') = '' OR (_is_subscription AND read_big_endian(_bytes, 0, 2) < 1) THEN
    RETURN;
  END IF;
  _bytes := _bytes || ''::bytea;  -- detoasts it once
  IF _is_subscription THEN  -- skip the topics and the user data
    FOR _topic IN 1 .. read_big_endian(_bytes, 2, _count_size) LOOP
      _at := _at + 2 + greatest(read_big_endian(_bytes, _at, 2), 0);
    END LOOP;
    _at := _at + 4 + greatest(read_big_endian(_bytes, _at, 4), 0) + _count_size;
  END IF;
  FOR _topic IN 1 .. read_big_endian(_bytes, _at - _count_size, _count_size) LOOP
    _length := read_big_endian(_bytes, _at, 2);
    SELECT t.log_id INTO _log_id FROM assignable_topics t WHERE t.name = convert_from(substr(_bytes, _at + 3, _length), 'UTF8');
    _at := _at + 2 + _length + 4;
    FOR _index IN 1 .. read_big_endian(_bytes, _at - 4, 4) LOOP
      _partition := read_big_endian(_bytes, _at, 4);
      _at := _at + 4;
      CONTINUE WHEN _log_id IS NULL;
      log_ids := array_append(log_ids, _log_id);
      partitions := array_append(partitions, _partition);
    END LOOP;
  END LOOP;
  has_user_data := NOT _is_subscription AND read_big_endian(_bytes, _at, 4) > 0;
EXCEPTION WHEN data_exception THEN
  log_ids := NULL;
  partitions := NULL;
END
$$;

-- encode_classic_assignment (private): returns a member's current assignment as a ConsumerProtocolAssignment of version 0.
--
-- Tables:    group_assignments, assignable_topics (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.encode_classic_assignment(_group_id bigint, _member text)
RETURNS bytea
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT int2send(0::int2) || int4send(count(*)::int) || coalesce(string_agg(e.topic, ''::bytea), '') || int4send(-1)
    FROM (SELECT int2send(octet_length(convert_to(t.name, 'UTF8'))::int2) || convert_to(t.name, 'UTF8')
                 || int4send(count(*)::int) || string_agg(int4send(a.partition), ''::bytea ORDER BY a.partition) AS topic
            FROM group_assignments a
            JOIN assignable_topics t ON t.log_id = a.source_id
           WHERE a.group_id = _group_id AND a.owner = _member AND NOT a.is_revoking
           GROUP BY t.name
           ORDER BY t.name) e
$$;

-- read_big_endian (private): reads a signed big-endian integer of _size bytes (at most 4) at the zero-based position _at.
--
-- Errors:    array_subscript_error past the end.
CREATE OR REPLACE FUNCTION pgcursus_internal.read_big_endian(_bytes bytea, _at int, _size int)
RETURNS int
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _value int := (get_byte(_bytes, _at) # 128) - 128;
BEGIN
  FOR _index IN 1 .. _size - 1 LOOP
    _value := _value * 256 + get_byte(_bytes, _at + _index);
  END LOOP;
  RETURN _value;
END
$$;
