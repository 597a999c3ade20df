-- The consumer group protocol (KIP-848): heartbeats, subscriptions and the server-side assignors.
--
-- Problem
--   The members of a consumer group send only heartbeats, and the broker assigns their partitions. The assignment must
--   follow changes of the members, their subscriptions and the topics, and should move few partitions. A subscription
--   may be a regular expression, whose cost PostgreSQL cannot bound.
--
-- Design
--   consumer_group_heartbeat() runs the steps of group/reconciliation.sql under the group's lock.
--   consumer_group_update_member() stores the subscription. consumer_group_refresh() increments the group epoch if that
--   or topic_metadata_hash() has changed, and calls consumer_group_assign() when an assignment is due.
--
--   Topics with the same subscribers form a pool (consumer_group_pools()). The range assignor divides each topic
--   separately. The uniform assignor balances one pool at a time against the members' partitions in the other pools.
--
--   Because each heartbeat compares topic_metadata_hash(), topic operations need not know which groups subscribe to a topic.
--
-- Invariants
--   * The assignors never write the owner of a partition, and consumer_group_assign() deletes only rows without an
--     owner.
--   * consumer_group_assign() reads topic_metadata_hash() before the partition counts, so a topic that changes
--     meanwhile causes another assignment.
--   * PostgreSQL never evaluates a member's regular expression. If the stored matches are out of date,
--     consumer_group_heartbeat() returns regex_needed before the member receives any partition. See
--     docs/internals/groups.md#regular-expressions.

-- consumer_group_heartbeat: handles ConsumerGroupHeartbeat (KIP-848); see docs/internals/groups.md.
--
-- Arguments: _epoch  0: join; -1: leave; -2: a static member leaves temporarily; otherwise the member epoch;
--            _rack_id, _rebalance_ms, _topics, _regex, _assignor  NULL: unchanged. An empty _regex removes it;
--            _log_ids, _partitions  the partitions that the member owns; NULL: not reported;
--            _regex_version  the broker's version of topics and ACLs;
--            _regex_topics   the sorted topics that match, after status regex_needed; otherwise NULL.
-- Returns:   status is NULL, unknown_group, wrong_type, regex_needed, or as identify_member(). After regex_needed, match
--            regex against all_topics and call again.
-- Errors:    as store_group() and check_group_size().
-- Tables:    group_definitions, group_members, group_assignments, member_heartbeats (written), topic_definitions,
--            group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_heartbeat(
  _group text, _member text, _epoch bigint, _instance text, _rack_id text, _client_id text, _client_host text,
  _rebalance_ms int, _topics text[], _regex text, _assignor text, _log_ids bigint[], _partitions int[],
  _regex_version bigint, _regex_topics text[])
RETURNS pgcursus_internal.consumer_group_response
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _g      pgcursus_internal.group_definitions := lock_group(_group);
  _found  pg_catalog.record;
  _m      pgcursus_internal.group_members;
  _new    pgcursus_internal.group_members;
  _result pgcursus_internal.consumer_group_response;
BEGIN
  IF _epoch = 0 AND (_regex <> '' AND _regex_topics IS NULL) THEN
    RETURN consumer_group_regex_needed(_regex);
  ELSIF _epoch = 0 THEN
    _g := coalesce(register_typed_group(_g, _group, 'consumer'), consumer_group_upgrade(_g));
  END IF;
  IF _g.registered IS NOT TRUE OR _g.group_type IS DISTINCT FROM 'consumer' THEN
    _result.status := CASE WHEN _epoch = 0 OR _g.registered THEN 'wrong_type' ELSE 'unknown_group' END;
    RETURN _result;
  END IF;
  _found := identify_member(_g, _member, _instance, _epoch, _log_ids, _partitions);
  _m := _found.member;
  _result.status := coalesce(_found.status, CASE WHEN _epoch <> 0 AND _m.protocols IS NOT NULL THEN 'unknown_member' END);
  IF _result.status IS NOT NULL THEN
    RETURN _result;
  ELSIF _epoch < 0 THEN
    PERFORM depart_member(_g, _m, _epoch);
    _result.epoch := _epoch;
    RETURN _result;
  ELSIF _epoch = 0 THEN
    _m := admit_member(_g, _m, _member, _instance);
  END IF;

  -- A join replaces the whole subscription.
  _new := _m;
  IF _epoch = 0 THEN
    SELECT NULL::text[], NULL, NULL, NULL, NULL::text[], NULL::bytea[]
      INTO _new.topics, _new.topic_regex, _new.server_assignor, _new.rack_id, _new.protocols, _new.protocol_metadata;
  END IF;
  _new.topic_regex := nullif(coalesce(_regex, _new.topic_regex), '');
  IF _new.topic_regex IS NULL OR _regex_topics IS NOT NULL THEN
    _new.regex_topics := CASE WHEN _new.topic_regex IS NOT NULL THEN _regex_topics END;
    _new.regex_version := CASE WHEN _new.topic_regex IS NOT NULL THEN _regex_version END;
  ELSIF (_new.topic_regex, _regex_version) IS DISTINCT FROM (_m.topic_regex, _m.regex_version) THEN
    RETURN consumer_group_regex_needed(_new.topic_regex);
  END IF;
  _new.topics := coalesce(_topics, _new.topics);
  _new.server_assignor := coalesce(_assignor, _new.server_assignor);
  _new.rack_id := coalesce(_rack_id, _new.rack_id);
  _new.rebalance_timeout_ms := coalesce(_rebalance_ms, _new.rebalance_timeout_ms);
  _new.session_timeout_ms := group_config(_group, 'consumer.session.timeout.ms')::int;
  _new.client_id := _client_id;
  _new.client_host := _client_host;
  -- Without a regex_version, the target may have topics that the member may not see, and cannot wait for the interval.
  _g := consumer_group_refresh(_g, consumer_group_update_member(_m, _new),
                               CASE WHEN _m.topic_regex IS NOT NULL AND _m.regex_version IS NULL THEN 0
                                    ELSE group_config(_group, 'consumer.assignment.interval.ms')::int END);

  SELECT r.epoch, r.has_changed INTO _new.member_epoch, _result.has_changed
    FROM reconcile_member(_g, _new, _log_ids, _partitions) r;
  PERFORM FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member FOR NO KEY UPDATE;
  PERFORM store_heartbeat(_g.group_id, _member);
  SELECT array_agg(a.source_id ORDER BY a.source_id, a.partition), array_agg(a.partition ORDER BY a.source_id, a.partition)
    INTO _result.log_ids, _result.partitions
    FROM group_assignments a
   WHERE a.group_id = _g.group_id AND a.owner = _member AND NOT a.is_revoking;
  _result.differs := EXISTS (SELECT
                               FROM unnest(_result.log_ids, _result.partitions) AS a (log_id, partition)
                               FULL JOIN unnest(_log_ids, _partitions) AS o (log_id, partition) USING (log_id, partition)
                              WHERE a.log_id IS NULL OR o.log_id IS NULL);
  _result.group_id := _g.group_id;
  _result.epoch := _new.member_epoch;
  _result.interval_ms := group_config(_group, 'consumer.heartbeat.interval.ms')::int;
  _result.is_reconciled := is_member_reconciled(_g, _new);
  RETURN _result;
END
$$;

-- consumer_group_update_member: stores the changed fields of a member of a locked consumer group.
--
-- Arguments: _old, _new  the member's row before and after the request.
-- Returns:   whether the group needs a new target assignment.
-- Tables:    group_members (written).
--
-- Topics that have begun to match the member's regular expression are also added for the other members that have it.
-- This member would otherwise receive all their partitions, and have to revoke most. The others may not be allowed to
-- see those topics, so their regex_version becomes NULL, which makes their next heartbeat resolve the expression first.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_update_member(_old pgcursus_internal.group_members, _new pgcursus_internal.group_members)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _added text[];
BEGIN
  _new.topics := ARRAY(SELECT DISTINCT n.topic COLLATE "C" FROM unnest(_new.topics) AS n (topic) ORDER BY 1);
  IF _new IS DISTINCT FROM _old THEN
    UPDATE group_members m
       SET (client_id, client_host, rack_id, session_timeout_ms, rebalance_timeout_ms, server_assignor, topics,
            topic_regex, regex_topics, regex_version, protocols, protocol_metadata) =
           (_new.client_id, _new.client_host, _new.rack_id, _new.session_timeout_ms, _new.rebalance_timeout_ms,
            _new.server_assignor, _new.topics, _new.topic_regex, _new.regex_topics, _new.regex_version, _new.protocols,
            _new.protocol_metadata)
     WHERE m.group_id = _old.group_id AND m.member_id = _old.member_id;
  END IF;
  IF _new.topic_regex = _old.topic_regex AND _new.regex_topics <> _old.regex_topics THEN
    _added := ARRAY(SELECT unnest(_new.regex_topics) EXCEPT SELECT unnest(_old.regex_topics));
    UPDATE group_members m
       SET regex_topics = ARRAY(SELECT DISTINCT unnest(m.regex_topics || _added) ORDER BY 1), regex_version = NULL
     WHERE m.group_id = _old.group_id AND m.topic_regex = _new.topic_regex AND NOT m.regex_topics @> _added;
  END IF;
  RETURN (_new.topics, _new.topic_regex, _new.regex_topics, _new.server_assignor)
         IS DISTINCT FROM (_old.topics, _old.topic_regex, _old.regex_topics, _old.server_assignor);
END
$$;

-- consumer_group_refresh: brings the epoch and target assignment of a locked consumer group up to date, and returns its row.
--
-- Arguments: _has_changed  a member has joined or changed its subscription;
--            _interval_ms  the minimum time between two assignments (KIP-1263).
-- Tables:    as bump_group_epoch() and consumer_group_assign().
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_refresh(
  _g pgcursus_internal.group_definitions, _has_changed boolean, _interval_ms int)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _has_changed OR (_g.assignment_epoch = _g.generation
                      AND _g.metadata_hash IS DISTINCT FROM topic_metadata_hash(_g.subscribed_topics)) THEN
    _g := bump_group_epoch(_g);
  END IF;
  IF _g.assignment_epoch < _g.generation
     AND (_interval_ms > 0 AND _g.last_rebalance > clock_timestamp() - _interval_ms * interval '1 ms') IS NOT TRUE THEN
    _g := consumer_group_assign(_g);
  END IF;
  RETURN _g;
END
$$;

-- consumer_group_regex_needed (private): builds the result of consumer_group_heartbeat() that asks the broker to resolve a pattern.
--
-- Tables:    assignable_topics (read).
--
-- PostgreSQL cannot bound the cost of a regular expression, and does not know the member's permissions.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_regex_needed(_regex text)
RETURNS pgcursus_internal.consumer_group_response
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _result consumer_group_response;
BEGIN
  _result.status := 'regex_needed';
  _result.regex := _regex;
  _result.all_topics := ARRAY(SELECT t.name FROM assignable_topics t ORDER BY t.name);
  RETURN _result;
END
$$;

-- consumer_group_assign (private): computes the target assignment of a locked consumer group for its current epoch, and returns its row.
--
-- Tables:    group_assignments, group_definitions (written), group_members, topic_definitions (read).
--
-- The assignor is the one that most members prefer. The uniform assignor balances one pool at a time and repeats that
-- until no single partition can move to a subscriber with at least two partitions fewer, or _max_passes is reached.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_assign(_g pgcursus_internal.group_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _max_passes CONSTANT int := 10;
  _pool       record;
  _log_ids    bigint[] := '{}'::bigint[];
  _pool_count int := 0;
  _has_moved  boolean;
BEGIN
  SELECT coalesce(mode() WITHIN GROUP (ORDER BY m.server_assignor COLLATE "C" DESC), 'uniform') INTO _g.protocol
    FROM group_members m
   WHERE m.group_id = _g.group_id;
  _g.subscribed_topics := ARRAY(SELECT DISTINCT unnest(m.topics || m.regex_topics)
                                  FROM group_members m
                                 WHERE m.group_id = _g.group_id);
  -- Read first: a topic that changes during the assignment then causes another one.
  _g.metadata_hash := topic_metadata_hash(_g.subscribed_topics);

  FOR _pool IN SELECT * FROM consumer_group_pools(_g.group_id) LOOP
    _log_ids := _log_ids || _pool.log_ids;
    _pool_count := _pool_count + 1;
    INSERT INTO group_assignments (group_id, source_id, partition)
    SELECT _g.group_id, t.log_id, generate_series(0, t.partition_count - 1)
      FROM unnest(_pool.log_ids, _pool.partition_counts) AS t (log_id, partition_count)
        ON CONFLICT DO NOTHING;
    IF _g.protocol = 'range' THEN
      PERFORM consumer_group_assign_range(_g.group_id, _pool.members, _pool.log_ids, _pool.partition_counts);
    ELSE
      UPDATE group_assignments a SET target = NULL
       WHERE a.group_id = _g.group_id AND a.source_id = ANY (_pool.log_ids) AND a.target <> ALL (_pool.members);
    END IF;
  END LOOP;
  DELETE FROM group_assignments a WHERE a.group_id = _g.group_id AND a.owner IS NULL AND a.source_id <> ALL (_log_ids);
  UPDATE group_assignments a SET target = NULL WHERE a.group_id = _g.group_id AND a.source_id <> ALL (_log_ids);

  FOR _pass IN 1 .. CASE _g.protocol WHEN 'uniform' THEN _max_passes ELSE 0 END LOOP
    SELECT bool_or(consumer_group_assign_uniform(_g.group_id, p.members, p.log_ids,
                                                 (SELECT sum(n) FROM unnest(p.partition_counts) AS n)))
      INTO _has_moved
      FROM consumer_group_pools(_g.group_id) p;
    EXIT WHEN _pool_count <= 1 OR NOT _has_moved;
  END LOOP;

  UPDATE group_definitions g
     SET (assignment_epoch, protocol, subscribed_topics, metadata_hash, last_rebalance) =
         (g.generation, _g.protocol, _g.subscribed_topics, _g.metadata_hash, clock_timestamp())
   WHERE g.name = _g.name;
  RETURN classic_group_add_subscription(lock_group(_g.name), _g.subscribed_topics, 'consumer');
END
$$;

-- consumer_group_pools (private): groups the subscribed topics of a consumer group by their subscribers, fewest subscribers first.
--
-- Returns:   members  the subscribers: static members by instance ID, so that a restart keeps their order, then the others;
--            log_ids, partition_counts  the topics, as parallel arrays.
-- Tables:    group_members, assignable_topics (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_pools(_group_id bigint)
RETURNS TABLE (members text[], log_ids bigint[], partition_counts int[])
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT s.members, array_agg(t.log_id ORDER BY t.log_id), array_agg(t.partition_count ORDER BY t.log_id)
    FROM (SELECT n.topic, array_agg(m.member_id ORDER BY m.instance_id, m.member_id) AS members
            FROM group_members m
           CROSS JOIN LATERAL (SELECT DISTINCT unnest(m.topics || m.regex_topics)) AS n (topic)
           WHERE m.group_id = _group_id
           GROUP BY n.topic) s
   CROSS JOIN LATERAL (SELECT d.log_id, d.partition_count FROM assignable_topics d WHERE d.name = s.topic LIMIT 1) t
   GROUP BY s.members
   ORDER BY cardinality(s.members), s.members
$$;

-- consumer_group_assign_range (private): the range assignor: gives each subscriber consecutive partitions of each topic of a pool.
--
-- Arguments: a row of consumer_group_pools().
-- Tables:    group_assignments (written).
--
-- With n partitions and m subscribers, each gets n / m partitions and the first n mod m get one more. Topics with the
-- same subscribers and partition count are therefore co-partitioned.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_assign_range(
  _group_id bigint, _members text[], _log_ids bigint[], _partition_counts int[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _count   int;
  _targets text[];  -- by partition number + 1
BEGIN
  FOR _index IN 1 .. cardinality(_log_ids) LOOP
    _count := _partition_counts[_index];
    _targets := ARRAY(
      SELECT m.id
        FROM unnest(_members) WITH ORDINALITY AS m (id, ordinal),
             generate_series(1, _count / cardinality(_members) + (m.ordinal <= _count % cardinality(_members))::int)
       ORDER BY m.ordinal);
    UPDATE group_assignments a SET target = _targets[a.partition + 1]
     WHERE a.group_id = _group_id AND a.source_id = _log_ids[_index]
       AND a.target IS DISTINCT FROM _targets[a.partition + 1];
  END LOOP;
END
$$;

-- consumer_group_assign_uniform (private): one step of the uniform assignor: balances the partitions of a pool among its subscribers.
--
-- Arguments: _members, _log_ids  a row of consumer_group_pools(); _size  its number of partitions.
-- Returns:   whether a target has changed.
-- Tables:    group_assignments (written).
--
-- A member's k-th partition of this pool is a slot, whose cost is k plus the member's partitions in other pools. The
-- cheapest _size slots are filled. Among equal slots, those that are already filled win, so as few partitions as
-- possible move.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_assign_uniform(
  _group_id bigint, _members text[], _log_ids bigint[], _size bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _member    record;
  _vacancies text[] := '{}'::text[];  -- one member ID per slot that is to be filled
  _turns     int[] := '{}'::int[];
  _row       tid;
  _filled    int := 0;
BEGIN
  FOR _member IN
    WITH loads AS MATERIALIZED (
      SELECT m.id, c.held, c.total - c.held AS other,
             (_size + sum(c.total - c.held) OVER ())::bigint / cardinality(_members) + 1 AS max_cost
        FROM unnest(_members) AS m (id)
       CROSS JOIN LATERAL (SELECT count(*) FILTER (WHERE a.source_id = ANY (_log_ids)) AS held, count(*) AS total
                             FROM group_assignments a
                            WHERE a.group_id = _group_id AND a.target = m.id) c
    ), slots AS (
      (SELECT l.id, l.held, k
         FROM loads l, generate_series(1, least(_size, l.max_cost - l.other)) AS k
        ORDER BY l.other + k, k > l.held, l.id COLLATE "C"
        LIMIT _size)
      UNION ALL
      SELECT l.id, l.held, 0 FROM loads l
    )
    SELECT s.id, s.held, max(s.k) AS quota FROM slots s GROUP BY s.id, s.held HAVING max(s.k) <> s.held
  LOOP
    -- Partitions that the member has not received yet are the cheapest to take away.
    UPDATE group_assignments a SET target = NULL
     WHERE a.ctid = ANY (ARRAY(SELECT o.ctid
                                 FROM group_assignments o
                                WHERE o.group_id = _group_id AND o.target = _member.id AND o.source_id = ANY (_log_ids)
                                ORDER BY o.owner IS NOT DISTINCT FROM o.target, o.partition DESC, o.source_id
                                LIMIT greatest(_member.held - _member.quota, 0)));
    FOR _turn IN 1 .. (_member.quota - _member.held)::int LOOP
      _vacancies := array_append(_vacancies, _member.id);
      _turns := array_append(_turns, _turn);
    END LOOP;
  END LOOP;

  -- Members take turns, which spreads each topic over them.
  _vacancies := ARRAY(SELECT v.id FROM unnest(_vacancies, _turns) AS v (id, turn) ORDER BY v.turn, v.id COLLATE "C");
  FOR _row IN
    SELECT a.ctid
      FROM group_assignments a
     WHERE a.group_id = _group_id AND a.target IS NULL AND a.source_id = ANY (_log_ids)
     ORDER BY a.source_id, a.partition
  LOOP
    _filled := _filled + 1;
    UPDATE group_assignments a SET target = _vacancies[_filled] WHERE a.ctid = _row;
  END LOOP;
  RETURN _filled > 0;
END
$$;
