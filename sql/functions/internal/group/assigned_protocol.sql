-- Groups with a range assignment, as CRS2 clients use them: registration, joining and leaving.
--
-- Problem
--   A CRS2 consumer expects the broker to assign its partitions, and to return them in the response to its join. The
--   group subscribes to one topic, a list of topics or a pattern, which all its members share.
--
-- Design
--   register_group() resolves the subscription to topic names with resolve_subscription(), and stores them. A pattern is
--   resolved again at each registration, and extend_pattern() adds the topics that have appeared.
--   adopt_group() converts an empty group of a Kafka protocol, which keeps its offsets. join_group() and leave_group()
--   change the members under lock_group(), and call rebalance_group() (group/membership.sql), which completes the
--   rebalance in the same transaction. sync_group() returns a member's current assignment.
--
--   The partitions of all the group's topics are numbered consecutively, and a member's assignment is a range of those
--   numbers in its row of group_members. A rebalance thus writes at most one row per member. partitions_in_range() maps
--   a range back to topics and partitions.
--
-- Invariants
--   * The members' ranges do not overlap, and cover all partitions of the group, because every change of the members is
--     followed by rebalance_group() in its transaction.
--   * resolve_subscription() share-locks the topics before the group is locked, so that none is deleted or gains
--     partitions during a registration.
--   * A pattern never loses a topic because of a client's rights, and gains none that a member may not read.
--   * A member that joins again causes no rebalance, if rejoining_member() recognizes it. Two members would otherwise
--     fence each other for ever.

-- join_group: adds a member to a group with broker-side assignment, registering the group if necessary.
--
-- Arguments: _member  the client's chosen name, or its member ID if it rejoins;
--            _topic   the topic to consume; may be NULL if the group is registered with a topic list or pattern;
--            _session_timeout_ms  the default session timeout. Expired members are removed before the new one joins;
--            _is_unique_name  only one consumer has the name _member; see rejoining_member().
-- Returns:   the member's assignment, as assignment_of().
-- Errors:    PC001 topic_needed, topic_not_assigned_to_group, topic_not_found {topic}, no_member_id {reason}, also as
--            adopt_group(), store_group() and check_group_size(); serialization_failure.
-- Tables:    group_definitions, group_members (written), topic_definitions (locked).
CREATE OR REPLACE FUNCTION pgcursus_internal.join_group(
  _group text, _member text, _topic text, _session_timeout_ms bigint, _client_host text DEFAULT NULL,
  _is_unique_name boolean DEFAULT false)
RETURNS SETOF pgcursus_internal.member_assignment
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _current   pgcursus_internal.group_definitions;
  _topics    pg_catalog.text[];
  _member_id pg_catalog.text;
BEGIN
  SELECT g.* INTO _current FROM group_definitions g WHERE g.name = _group AND g.selector <> 'members';
  PERFORM require_group_topic(_current, _topic);
  IF _current.registered IS NOT TRUE THEN
    _topics := resolve_subscription(_group, 'topic', _topic);
  END IF;
  _current := lock_group(_group);
  IF _current.registered IS NOT TRUE THEN
    _current := store_group(_current, _group, 'topic', _topic, _topics);
  ELSIF _current.selector IN ('members', 'queue') THEN
    _current := adopt_group(_current, 'topic', _topic, _topics);
  END IF;
  IF remove_expired_members(_current.group_id, _session_timeout_ms) > 0 THEN
    _current.generation := rebalance_group(_group);
  END IF;
  -- A member that rejoins after a rebalance must not cause the next one, or two members would fence each other for ever.
  _member_id := rejoining_member(_current.group_id, _member, _client_host, _is_unique_name);
  IF _member_id IS NOT NULL THEN
    RETURN QUERY SELECT a.* FROM sync_group(_group, _member_id, _topic, NULL) a;
    RETURN;
  END IF;
  PERFORM check_group_size(_current);
  _member_id := new_member_id(_current.group_id, _current.generation, _member);
  INSERT INTO group_members (group_id, member_id, client_host, joined_as)
  VALUES (_current.group_id, _member_id, _client_host, current_client());
  PERFORM rebalance_group(_group);
  RETURN QUERY SELECT a.* FROM assignment_of(_group, _member_id, _topic) a;
END
$$;

-- register_group: registers a consumer group, or updates its subscription.
--
-- Arguments: _selector  'topic', 'topics' or 'pattern'; _selector_text  its value; _allowed  as in resolve_subscription();
--            _forbidden  the topics that match the pattern, but that the client may not read;
--            _mode  register: another subscription is rejected. replace: a group without members accepts it.
--                   repeat: only the group's own pattern is accepted, and the result is otherwise NULL.
-- Returns:   the group's topics, comma-separated in bytewise order.
-- Errors:    PC001 as resolve_subscription() and adopt_group(); group_differs {reason} when the group is
--            registered differently, or has a forbidden topic; serialization_failure.
-- Tables:    group_definitions, group_members (written), topic_definitions (locked).
--
-- After one of its topics was deleted, a group accepts any subscription once, as if it had been deleted too. A group keeps
-- its offsets whenever its subscription changes.
CREATE OR REPLACE FUNCTION pgcursus_internal.register_group(
  _group text, _selector text, _selector_text text, _allowed text[] DEFAULT NULL, _forbidden text[] DEFAULT NULL,
  _mode text DEFAULT 'register')
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _current pgcursus_internal.group_definitions;
  _topics  pg_catalog.text[];
BEGIN
  IF _mode = 'repeat' AND NOT EXISTS (SELECT FROM group_definitions g
                                       WHERE g.name = _group AND g.registered
                                         AND (g.selector, g.selector_text) = ('pattern', _selector_text)) THEN
    RETURN NULL;
  END IF;
  _topics := resolve_subscription(_group, _selector, _selector_text, _allowed);
  _current := lock_group(_group);
  IF _current.registered IS NOT TRUE THEN
    _current := store_group(_current, _group, _selector, _selector_text, _topics);
  ELSIF _current.selector IN ('members', 'queue') THEN
    PERFORM adopt_group(_current, _selector, _selector_text, _topics);
  ELSIF _selector = 'pattern' AND (_current.selector, _current.selector_text) = (_selector, _selector_text) THEN
    _topics := extend_pattern(_current, _topics, _forbidden);
  ELSIF _current.has_lost_topic THEN
    PERFORM store_subscription(_current, _selector, _selector_text, _topics);
  ELSIF _current.topics <> _topics OR 'pattern' IN (_current.selector, _selector)
        OR (_current.selector <> _selector AND _mode <> 'replace') THEN
    IF (CASE _mode WHEN 'replace' THEN is_group_occupied(_current) ELSE true END) THEN
      PERFORM raise_error('group_differs', jsonb_build_object('reason', format(
        'group %s is already registered with %s %s: %s, or choose another group name', _group, _current.selector,
        _current.selector_text,
        CASE _mode WHEN 'replace' THEN 'stop its members and wait until `pgcursus group describe` shows none'
                   ELSE 'stop its members and send REGISTER_GROUP with resubscribe=true' END)));
    END IF;
    PERFORM store_subscription(_current, _selector, _selector_text, _topics);
  END IF;
  RETURN array_to_string(_topics, ',');
END
$$;

-- register_configured_group: idempotently registers a group from a broker's configuration.
--
-- Arguments: _partitions  the required partition count of each topic; 0: any.
-- Errors:    as register_group(); PC001 group_differs {reason} if a partition count differs.
-- Tables:    as register_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.register_configured_group(
  _group text, _topics text[], _partitions int[])
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _reason pg_catalog.text;
BEGIN
  PERFORM register_group(_group, CASE cardinality(_topics) WHEN 1 THEN 'topic' ELSE 'topics' END,
                         array_to_string(_topics, ','));
  SELECT format('topic %s has %s partitions, not %s', t.name, t.partition_count, e.wanted)
    INTO _reason
    FROM unnest(_topics, _partitions) WITH ORDINALITY AS e (name, wanted, ordinal)
    JOIN topic_definitions t ON t.name = e.name
   WHERE e.wanted NOT IN (0, t.partition_count)
   ORDER BY e.ordinal
   LIMIT 1;
  IF FOUND THEN
    PERFORM raise_error('group_differs', jsonb_build_object('reason', _reason));
  END IF;
END
$$;

-- sync_group: returns a member's assignment and records a heartbeat. _topic and _generation are checked unless NULL.
--
-- Errors:    PC001 as require_group_topic() and check_member(); serialization_failure.
-- Tables:    group_definitions (read), group_members (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.sync_group(
  _group text, _member text, _topic text, _generation bigint)
RETURNS SETOF pgcursus_internal.member_assignment
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _current pgcursus_internal.group_definitions;
BEGIN
  -- The share lock keeps the generation and members stable at any isolation level.
  SELECT g.* INTO _current FROM group_definitions g WHERE g.name = _group FOR SHARE;
  PERFORM require_group_topic(_current, _topic);
  PERFORM check_member(_current, _group, _member, _generation);
  UPDATE group_members m SET last_heartbeat = clock_timestamp()
   WHERE m.group_id = _current.group_id AND m.member_id = _member;
  RETURN QUERY SELECT a.* FROM assignment_of(_group, _member, _topic) a;
END
$$;

-- partitions_in_range: maps a range of indexes in a group's concatenated partition list to topics and partitions.
CREATE OR REPLACE FUNCTION pgcursus_internal.partitions_in_range(
  _topics text[], _partition_counts int[], _first int, _count int)
RETURNS TABLE (topic text, partition int)
LANGUAGE sql IMMUTABLE
AS $$
  SELECT t.topic, p.n
    FROM (SELECT u.topic, u.partitions, u.ordinal,
                 sum(u.partitions) OVER (ORDER BY u.ordinal) - u.partitions AS start
            FROM unnest(_topics, _partition_counts) WITH ORDINALITY
                   AS u (topic, partitions, ordinal)) t
   CROSS JOIN LATERAL generate_series(greatest(_first - t.start, 0)::int,
                                      least(_first + _count - t.start, t.partitions)::int - 1) AS p (n)
   ORDER BY t.ordinal, p.n
$$;

-- leave_group: removes a member and rebalances its group. _topic and _generation are checked unless NULL.
--
-- Errors:    PC001 as require_group_topic() and check_member(); serialization_failure.
-- Tables:    group_definitions, group_members (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.leave_group(
  _group text, _member text, _topic text, _generation bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _current pgcursus_internal.group_definitions;
BEGIN
  _current := lock_group(_group);
  PERFORM require_group_topic(_current, _topic);
  PERFORM check_member(_current, _group, _member, _generation);
  DELETE FROM group_members m WHERE m.group_id = _current.group_id AND m.member_id = _member;
  PERFORM rebalance_group(_group);
END
$$;

-- is_group_member: tests whether a group has a member with this ID.
--
-- Arguments: _group, _member.
-- Returns:   false also if the group does not exist.
-- Errors:    none.
-- Tables:    group_definitions, group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.is_group_member(_group text, _member text)
RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN EXISTS (SELECT
                   FROM group_definitions g
                   JOIN group_members m USING (group_id)
                  WHERE g.name = _group AND m.member_id = _member);
END
$$;

-- check_group_topic: rejects a request whose topic does not belong to its group.
--
-- Errors:    PC001 as require_group_topic().
-- Tables:    group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_group_topic(_group text, _topic text)
RETURNS void
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _found pgcursus_internal.group_definitions;
BEGIN
  SELECT g.* INTO _found FROM group_definitions g WHERE g.name = _group AND g.registered;
  PERFORM require_group_topic(_found, group_topic(_found.topics, _topic));
END
$$;

-- require_group_topic: like check_group_topic(), for a group row that the caller has already read.
--
-- Errors:    PC001 topic_needed if _topic is NULL and the group is unknown or has a single topic;
--            topic_not_assigned_to_group, with wrong_topic_fields().
CREATE OR REPLACE FUNCTION pgcursus_internal.require_group_topic(_group pgcursus_internal.group_definitions, _topic text)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _topic IS NULL THEN
    IF _group.registered IS NOT TRUE OR _group.selector = 'topic' THEN
      PERFORM raise_error('topic_needed', '{}');
    END IF;
  ELSIF _group.registered AND _topic <> ALL (_group.topics) THEN
    PERFORM raise_error('topic_not_assigned_to_group', wrong_topic_fields(_group.selector, _group.topics, _topic));
  END IF;
END
$$;

-- group_topic: resolves the topic named in a group request.
--
-- Returns:   the group's only topic if _topic is a pattern that matches it; otherwise _topic.
--
-- A client that consumes by pattern also commits by pattern. Topic names never contain wildcards.
CREATE OR REPLACE FUNCTION pgcursus_internal.group_topic(_topics text[], _topic text)
RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT CASE WHEN _topic ~ '[*?]' AND cardinality(_topics) = 1
                   AND pgcursus_internal.matches_pattern(_topics[1], _topic)
              THEN _topics[1] ELSE _topic END
$$;

-- wrong_topic_fields: builds the fields of topic_not_assigned_to_group; `expected` only for a single-topic group.
CREATE OR REPLACE FUNCTION pgcursus_internal.wrong_topic_fields(_selector text, _topics text[], _topic text)
RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT CASE _selector WHEN 'topic' THEN jsonb_build_object('expected', _topics[1], 'actual', _topic)
                        ELSE jsonb_build_object('actual', _topic) END
$$;

-- resolve_subscription (private): resolves a selector to sorted topic names and locks those topics in shared mode.
--
-- Arguments: _allowed  the only topics that a pattern may match; NULL: all.
-- Errors:    PC001 invalid_subscription {reason} if a pattern matches nothing; topic_not_found {topic}; group_differs
--            {reason} for a duplicate topic.
-- Tables:    topic_definitions (locked).
CREATE OR REPLACE FUNCTION pgcursus_internal.resolve_subscription(
  _group text, _selector text, _selector_text text, _allowed text[] DEFAULT NULL)
RETURNS text[]
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _named   text[];
  _missing text;
BEGIN
  IF _selector = 'pattern' THEN
    SELECT array_agg(t.name ORDER BY t.name) INTO _named
      FROM topic_definitions t
     WHERE (_allowed IS NULL OR t.name = ANY (_allowed)) AND matches_pattern(t.name, _selector_text);
    IF _named IS NULL THEN
      PERFORM raise_error('invalid_subscription', jsonb_build_object(
        'reason', format('the pattern %s matches no topic', _selector_text)));
    END IF;
  ELSE
    _named := CASE _selector WHEN 'topic' THEN ARRAY[_selector_text]
                             ELSE string_to_array(_selector_text, ',') END;
  END IF;
  -- The row lock prevents dropping a topic or adding partitions to it.
  PERFORM t.name FROM topic_definitions t WHERE t.name = ANY (_named) ORDER BY t.name FOR SHARE;
  SELECT n.name INTO _missing
    FROM unnest(_named) WITH ORDINALITY AS n (name, ordinal)
   WHERE NOT EXISTS (SELECT FROM topic_definitions t WHERE t.name = n.name)
   ORDER BY n.ordinal
   LIMIT 1;
  IF FOUND THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _missing));
  END IF;
  IF cardinality(_named) <> (SELECT count(DISTINCT n.name) FROM unnest(_named) AS n (name)) THEN
    PERFORM raise_error('group_differs', jsonb_build_object(
      'reason', format('the subscription of group %s contains a duplicate topic', _group)));
  END IF;
  RETURN (SELECT array_agg(n.name ORDER BY n.name COLLATE "C") FROM unnest(_named) AS n (name));
END
$$;

-- matches_pattern (private): matches a topic name against a pattern with the wildcards `*` and `?`.
CREATE OR REPLACE FUNCTION pgcursus_internal.matches_pattern(_name text, _pattern text)
RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT _name LIKE translate(regexp_replace(_pattern, E'([\\\\%_])', E'\\\\\\1', 'g'), '*?', '%_')
$$;

-- extend_pattern (private): adds the new matches of its pattern to a locked group.
--
-- Arguments: _matches  the locked topics that the client may read; _forbidden  as in register_group().
-- Returns:   the group's topics.
-- Errors:    PC001 group_differs {reason} if the group has a forbidden topic, whose partitions the client would hold
--            without reading them.
-- Tables:    group_definitions (written), and as store_subscription().
CREATE OR REPLACE FUNCTION pgcursus_internal.extend_pattern(
  _group pgcursus_internal.group_definitions, _matches text[], _forbidden text[])
RETURNS text[]
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _gained text[] := ARRAY(SELECT unnest(_matches) EXCEPT SELECT unnest(_group.topics));
  _topics text[];
BEGIN
  IF _group.topics && _forbidden THEN
    PERFORM raise_error('group_differs', jsonb_build_object('reason', format(
      'group %s consumes a topic that the client may not read: grant it read access, or choose another group name', _group.name)));
  END IF;
  _gained := ARRAY(SELECT n.name FROM unnest(_gained) AS n (name) WHERE members_may_read(_group.group_id, n.name));
  IF _gained = '{}' AND NOT _group.has_lost_topic THEN
    RETURN _group.topics;
  END IF;
  _topics := ARRAY(SELECT n.name FROM unnest(_group.topics || _gained) AS n (name) ORDER BY n.name COLLATE "C");
  UPDATE group_definitions g
     SET added_partitions = (SELECT coalesce(jsonb_object_agg(t.log_id, coalesce(g.added_partitions -> t.log_id::text, '0')), '{}')
                               FROM topic_definitions t
                              WHERE t.name = ANY (_topics) AND (t.name = ANY (_gained) OR g.added_partitions ? t.log_id::text))
   WHERE g.name = _group.name;
  PERFORM store_subscription(_group, 'pattern', _group.selector_text, _topics);
  RETURN _topics;
END
$$;

-- members_may_read (private): tests whether every member of a group may read a topic, and the source of its dead letters.
--
-- Tables:    group_members (read), and as user_is_allowed().
CREATE OR REPLACE FUNCTION pgcursus_internal.members_may_read(_group_id bigint, _topic text)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN NOT EXISTS (
    SELECT
      FROM (SELECT DISTINCT m.joined_as, m.client_host FROM group_members m WHERE m.group_id = _group_id) c,
           (SELECT _topic UNION SELECT s.name FROM dead_letter_source(_topic) s) AS t (name)
     WHERE user_is_allowed(c.joined_as ->> 'user', string_to_array(c.joined_as ->> 'permissions', ','),
                           acl_host_range(ltrim(c.client_host, '/')), 'topic', t.name, 'read') IS NOT TRUE);
END
$$;

-- store_subscription (private): replaces the subscription of a locked group, and assigns its partitions anew.
--
-- Tables:    group_definitions (written), topic_definitions (read), and as rebalance_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.store_subscription(
  _group pgcursus_internal.group_definitions, _selector text, _selector_text text, _topics text[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  UPDATE group_definitions g
     SET (selector, selector_text, topics, has_lost_topic) = (_selector, _selector_text, _topics, false),
         partition_counts = ARRAY(SELECT t.partition_count FROM topic_definitions t WHERE t.name = ANY (_topics) ORDER BY t.name)
   WHERE g.name = _group.name;
  IF _topics = _group.topics THEN
    RETURN;
  ELSIF EXISTS (SELECT FROM group_members m WHERE m.group_id = _group.group_id) THEN
    PERFORM rebalance_group(_group.name);
  ELSE
    PERFORM notify_brokers('control', 'group ' || _group.name);  -- they cache its topics for authorization
  END IF;
END
$$;

-- adopt_group (private): converts a locked, empty classic group to one with broker-side assignment.
--
-- Errors:    PC001 no_member_id {reason} if it has members; group_differs {reason} if it is a work queue.
-- Tables:    group_members, topic_definitions (read), group_definitions (written).
--
-- The offsets and generation are kept, so an application can switch protocols with a restart.
CREATE OR REPLACE FUNCTION pgcursus_internal.adopt_group(
  _group pgcursus_internal.group_definitions, _selector text, _selector_text text, _topics text[])
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF _group.selector = 'queue' THEN
    PERFORM raise_error('group_differs', jsonb_build_object('reason', format(
      'group "%s" is a work queue: choose another name', _group.name)));
  ELSIF EXISTS (SELECT FROM group_members m WHERE m.group_id = _group.group_id) THEN
    PERFORM raise_error('no_member_id', jsonb_build_object('reason', format(
      'group %s has active members that use the %s group protocol', _group.name, coalesce(_group.group_type, 'classic'))));
  END IF;
  UPDATE group_definitions g
     SET selector = _selector, selector_text = _selector_text, topics = _topics,
         partition_counts = (SELECT array_agg(t.partition_count ORDER BY t.name)
                               FROM topic_definitions t
                              WHERE t.name = ANY (_topics)),
         member_format = NULL, protocol_type = NULL, protocol = NULL, leader_id = NULL, emptied_at = NULL,
         group_type = NULL, has_lost_topic = false
   WHERE g.name = _group.name
  RETURNING g.* INTO STRICT _group;
  RETURN _group;
END
$$;

-- rejoining_member (private): returns the ID of the member of a locked group that a join comes from, or NULL for a new one.
--
-- Arguments: _member, _client_host, _is_unique_name  as join_group().
-- Tables:    group_members (read).
--
-- A member rejoins with its ID, or with its base name if that is unique. A configuration may have given such a name to
-- several users or hosts after all, which must not share a member.
CREATE OR REPLACE FUNCTION pgcursus_internal.rejoining_member(
  _group_id bigint, _member text, _client_host text, _is_unique_name boolean)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF EXISTS (SELECT FROM group_members m WHERE m.group_id = _group_id AND m.member_id = _member) THEN
    RETURN _member;
  ELSIF NOT _is_unique_name THEN
    RETURN NULL;
  END IF;
  RETURN (SELECT min(m.member_id)
            FROM group_members m
           WHERE m.group_id = _group_id AND m.member_id BETWEEN _member || '-0000' AND _member || '-9999'
             AND left(m.member_id, -5) = _member
             AND (m.client_host, m.joined_as ->> 'user') IS NOT DISTINCT FROM (_client_host, current_client() ->> 'user'));
END
$$;

-- new_member_id (private): generates an unused member ID, _base plus a hyphen and four digits, for a locked group.
--
-- Errors:    PC001 no_member_id {reason} after 64 collisions.
-- Tables:    group_members (read).
--
-- The digits are derived from the generation, so an ID is not reused within 10,000 generations.
CREATE OR REPLACE FUNCTION pgcursus_internal.new_member_id(_group_id bigint, _generation bigint, _base text)
RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _id text;
BEGIN
  -- A client that rejoins with its expired ID gets a longer one each time. At the limit of 249 bytes, the suffix is replaced.
  IF octet_length(_base) > 244 THEN
    _base := regexp_replace(_base, '-[0-9]{4}$', '');
  END IF;
  FOR _attempt IN 1..64 LOOP
    -- 3877 is coprime to 10000, so the sequence covers every number.
    _id := _base || '-' || lpad((((_generation + _attempt) % 10000 * 3877 + _group_id % 10000 * 6151) % 10000)::text,
                                4, '0');
    PERFORM FROM group_members m WHERE m.group_id = _group_id AND m.member_id = _id;
    IF NOT FOUND THEN
      RETURN _id;
    END IF;
  END LOOP;
  PERFORM raise_error('no_member_id', jsonb_build_object(
    'reason', format('no free member id for %s', _base)));
  RETURN NULL;
END
$$;

-- assignment_of (private): returns an existing member's assignment, optionally for one topic.
--
-- Returns:   one row per partition, in order; one row without topic and partition if it has none.
-- Tables:    group_definitions, group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.assignment_of(_group text, _member text, _topic text)
RETURNS SETOF pgcursus_internal.member_assignment
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN QUERY
  SELECT g.group_id, g.generation, m.member_id, g.selector <> 'topic', p.topic, p.partition
    FROM group_definitions g
    JOIN group_members m ON m.group_id = g.group_id
    LEFT JOIN LATERAL partitions_in_range(g.topics, g.partition_counts, m.first_position, m.position_count) p
      ON _topic IS NULL OR p.topic = _topic
   WHERE g.name = _group AND m.member_id = _member;
END
$$;

-- check_member (private): verifies that a group and member exist and, unless _generation is NULL, that the generation is current.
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
