-- The requests of share consumers (KIP-932).
--
-- Problem
--   Share consumers use the same queues as SQL workers, but they are members of the group, and identify records by
--   offset instead of by receipt. They must be able to join and leave while workers hold the group's advisory lock for
--   whole transactions.
--
-- Design
--   share_member_heartbeat() maintains the member's row under the lock of the group's row. Every member may acquire
--   from all partitions of its topics, so there is no assignment. share_member_acquire() and share_member_acknowledge()
--   call the functions that SQL workers use, with the member ID as the holder of the lease. share_member_release()
--   returns the deliveries of one share session. The member may have newer ones through another connection.
--
-- Invariants
--   * share_member_heartbeat() never waits for the advisory lock of an existing queue.
--   * Only a member may acquire records, but a consumer that has left the group may still acknowledge those that it
--     holds.
--   * Acquisitions and releases commit asynchronously, because losing one only causes or delays a redelivery.
--     share_member_acknowledge() does not lower synchronous_commit.

-- share_member_acquire: leases records from several partitions to a share consumer.
--
-- Arguments: as in work_in_partitions() and acquire_across_partitions(); share.auto.offset.reset overrides _from_end.
-- Returns:   one row per offset range, unordered, with the queue's lease in lease_ms; otherwise as acquire_across_partitions().
-- Errors:    PC001 group_not_found {group}, member_not_found {group, member}; serialization_failure.
-- Tables:    group_members, group_configs (read), and as lock_queue() and acquire_across_partitions().
--
-- The commit is asynchronous. If a crash loses the lease, the records are redelivered and the acknowledgement fails.
CREATE OR REPLACE FUNCTION pgcursus_internal.share_member_acquire(
  _group text, _member text, _log_ids bigint[], _partitions int[], _max_count int, _max_bytes bigint,
  _from_end boolean, _timeout_ms int)
RETURNS TABLE (
  log_id bigint, partition int, first_offset bigint, last_offset bigint, delivery_count int, has_copy boolean,
  wait_ms bigint, lease_ms bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_sort = off
AS $$
#print_strict_params off
DECLARE
  _group_id bigint;
BEGIN
  SELECT g.group_id INTO _group_id
    FROM group_definitions g
   WHERE g.name = _group AND g.registered AND g.selector = 'queue';
  IF NOT FOUND THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  END IF;
  PERFORM FROM group_members m WHERE m.group_id = _group_id AND m.member_id = _member;
  IF NOT FOUND THEN
    PERFORM raise_error('member_not_found', jsonb_build_object('group', _group, 'member', _member));
  END IF;
  PERFORM set_config('synchronous_commit', 'off', true);
  PERFORM check_standbys();
  _group_id := lock_queue(_group, ARRAY(SELECT t.name FROM topic_definitions t WHERE t.log_id = ANY (_log_ids)));
  RETURN QUERY
  SELECT t.log_id, t.partition, lower(r.r), upper(r.r) - 1, t.delivery_count, t.has_copy, t.wait_ms, p.lease_ms
    FROM queue_policy(_group) p
   CROSS JOIN LATERAL acquire_across_partitions(
           _group_id, work_in_partitions(_group_id, _log_ids, _partitions, p), _member, _max_count, _max_bytes, p.lease_ms,
           _from_end, _timeout_ms, p) t
    LEFT JOIN LATERAL unnest(t.offsets) AS r (r) ON true;
END
$$;

-- share_member_heartbeat: handles ShareGroupHeartbeat (KIP-932): a share consumer joins, stays in or leaves a queue.
--
-- Arguments: _epoch   0: join; positive: the last epoch received; negative: leave;
--            _topics  the subscription, which may name missing topics; NULL: unchanged;
--            _releases  leaving releases the member's records. A Kafka consumer keeps them until its share session ends.
-- Returns:   status  NULL on success; unknown_group, unknown_member, wrong_epoch, or inconsistent if the group is not a
--            queue;
--            epoch   the group epoch;
--            topics  the member's subscription; heartbeat_ms  the group's heartbeat interval.
-- Errors:    serialization_failure; as store_group() and check_group_size().
-- Tables:    group_definitions, group_members, member_heartbeats (written), topic_definitions, group_configs (read), and as
--            release_member_jobs().
--
-- Every member may acquire from all partitions of its topics, so there is no assignment to wait for.
CREATE OR REPLACE FUNCTION pgcursus_internal.share_member_heartbeat(
  _group text, _member text, _epoch bigint, _topics text[], _rack_id text, _client_id text, _client_host text,
  _releases boolean, OUT status text, OUT epoch bigint, OUT topics text[], OUT heartbeat_ms int)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _session_ms CONSTANT int := group_config(_group, 'share.session.timeout.ms')::int;
  _g          pgcursus_internal.group_definitions;
  _m          pgcursus_internal.group_members;
BEGIN
  SELECT g.* INTO _g FROM group_definitions g WHERE g.name = _group AND g.registered;
  SELECT m.* INTO _m FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member;
  status := CASE WHEN _g.selector <> 'queue' THEN 'inconsistent'
                 WHEN _epoch = 0 THEN NULL
                 WHEN _g.name IS NULL THEN 'unknown_group'
                 WHEN _m.member_id IS NULL THEN 'unknown_member'
                 WHEN _epoch > _g.generation THEN 'wrong_epoch' END;
  IF status IS NOT NULL THEN
    RETURN;
  END IF;

  IF _epoch < 0 THEN
    SELECT g.* INTO _g FROM group_definitions g WHERE g.name = _group FOR UPDATE;
    DELETE FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member;
    IF _releases THEN
      PERFORM release_member_jobs(_g.group_id, _member, array_agg(t.log_id), array_agg(p.n))
         FROM topic_definitions t, generate_series(0, t.partition_count - 1) AS p (n)
        WHERE t.name = ANY (_g.topics);
    END IF;
    epoch := rebalance_group(_group);
    RETURN;
  END IF;

  heartbeat_ms := group_config(_group, 'share.heartbeat.interval.ms')::int;
  topics := ARRAY(SELECT DISTINCT n.topic FROM unnest(coalesce(_topics, _m.topics)) AS n (topic) ORDER BY n.topic);
  IF _epoch = 0 OR _m.topics IS DISTINCT FROM topics THEN
    _g := ensure_queue(_group, ARRAY(SELECT t.name FROM topic_definitions t WHERE t.name = ANY (topics)));
    IF _g.name IS NULL THEN
      status := 'inconsistent';
      RETURN;
    END IF;
    IF _m.member_id IS NULL THEN
      PERFORM check_group_size(_g);
    END IF;
    INSERT INTO group_members AS m (
      group_id, member_id, topics, rack_id, client_id, client_host, session_timeout_ms)
    VALUES (_g.group_id, _member, topics, _rack_id, _client_id, _client_host, _session_ms)
        ON CONFLICT (group_id, member_id)
        DO UPDATE SET topics = excluded.topics, rack_id = excluded.rack_id, last_heartbeat = clock_timestamp(),
                      session_timeout_ms = excluded.session_timeout_ms;
    epoch := rebalance_group(_group);
  ELSE
    PERFORM set_config('synchronous_commit', 'off', true);  -- a lost heartbeat is harmless
    PERFORM FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member FOR NO KEY UPDATE;
    IF FOUND THEN
      PERFORM store_heartbeat(_g.group_id, _member);
      UPDATE group_members m SET session_timeout_ms = _session_ms
       WHERE m.group_id = _g.group_id AND m.member_id = _member AND m.session_timeout_ms <> _session_ms;
    END IF;
    epoch := _g.generation;
  END IF;
END
$$;

-- share_member_acknowledge: applies a share consumer's acknowledgements, even if it has left the group.
--
-- Arguments: _log_ids, _partitions, _firsts, _lasts, _outcomes  parallel arrays, as in acknowledge_records().
-- Returns:   one row per partition, in order, with the result of acknowledge_records() and the queue's lease. For empty
--            arrays, one row with only the lease. is_settled is also false for a renewal that the group has disabled.
-- Errors:    PC001 group_not_found {group}; and as acknowledge_records().
-- Tables:    group_definitions (read), and as acknowledge_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.share_member_acknowledge(
  _group text, _member text, _log_ids bigint[], _partitions int[], _firsts bigint[], _lasts bigint[], _outcomes text[])
RETURNS TABLE (log_id bigint, partition int, is_settled boolean, lease_ms bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _group_id  bigint;
  _batch     pg_catalog.record;
  _may_renew boolean;
  _has_lock  boolean;
BEGIN
  SELECT p.lease_ms, p.may_renew INTO lease_ms, _may_renew FROM queue_policy(_group) p;
  IF cardinality(_log_ids) = 0 THEN
    RETURN NEXT;
    RETURN;
  END IF;
  _has_lock := lock_queue_for_outcomes(_group, _outcomes);
  SELECT g.group_id INTO _group_id
    FROM group_definitions g
   WHERE g.name = _group AND g.registered AND g.selector = 'queue';
  IF NOT FOUND THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  END IF;
  PERFORM set_config('pgcursus.ends_soon', 'on', true);
  FOR _batch IN
    SELECT s.log_id, s.partition, array_agg(s.first) AS firsts, array_agg(s.last) AS lasts,
           array_agg(s.outcome) AS outcomes
      FROM unnest(_log_ids, _partitions, _firsts, _lasts, _outcomes) AS s (log_id, partition, first, last, outcome)
     GROUP BY s.log_id, s.partition
     ORDER BY s.log_id, s.partition
  LOOP
    log_id := _batch.log_id;
    partition := _batch.partition;
    is_settled := _may_renew OR 'extend' <> ALL (_batch.outcomes);
    IF is_settled THEN
      is_settled := acknowledge_records(_group_id, log_id, partition, _member, _batch.firsts, _batch.lasts, _batch.outcomes,
                                        lease_ms, NULL, _has_lock => _has_lock);
    END IF;
    RETURN NEXT;
  END LOOP;
  IF _outcomes && '{fail,release}' THEN
    PERFORM notify_brokers('control', 'group ' || _group);  -- wake waiting consumers
  END IF;
END
$$;

-- share_member_release: releases those of the given deliveries that a share consumer still holds.
--
-- Arguments: _log_ids, _partitions, _firsts, _lasts, _delivery_counts  parallel arrays, as share_member_acquire() returned them.
-- Tables:    group_definitions (read), and as release_member_jobs().
CREATE OR REPLACE FUNCTION pgcursus_internal.share_member_release(
  _group text, _member text, _log_ids bigint[], _partitions int[], _firsts bigint[], _lasts bigint[], _delivery_counts int[])
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);  -- if it is lost, the leases expire
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));
  IF (SELECT release_member_jobs(g.group_id, _member, array_agg(d.log_id), array_agg(d.partition), array_agg(d.offsets),
                                 array_agg(d.delivery_count))
        FROM group_definitions g,
             (SELECT a.log_id, a.partition, a.delivery_count, range_agg(int8range(a.first, a.last, '[]')) AS offsets
                FROM unnest(_log_ids, _partitions, _firsts, _lasts, _delivery_counts) AS a (log_id, partition, first, last, delivery_count)
               GROUP BY a.log_id, a.partition, a.delivery_count) d
       WHERE g.name = _group AND g.registered
       GROUP BY g.group_id) THEN
    PERFORM notify_brokers('control', 'group ' || _group);  -- wake waiting consumers
  END IF;
END
$$;

-- describe_share_groups: lists the members of share groups, sorted; an empty group has one row without member_id.
--
-- Tables:    group_definitions, group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_share_groups(_groups text[])
RETURNS TABLE (name text, member_id text, rack_id text, client_id text, client_host text, topics text[],
               epoch bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.name, m.member_id, m.rack_id, m.client_id, m.client_host, m.topics, g.generation
    FROM group_definitions g
    LEFT JOIN LATERAL live_members(g.group_id) m ON true
   WHERE g.registered AND g.selector = 'queue' AND g.name = ANY (_groups)
   ORDER BY g.name, m.member_id
$$;

-- release_member_jobs (private): releases records that a share consumer holds in some partitions.
--
-- Arguments: _log_ids, _partitions  parallel arrays;
--            _offsets, _delivery_counts  likewise, to release only those deliveries; omitted: all.
-- Returns:   whether there were any.
-- Tables:    queue_positions (read), and as end_attempts(), remove_delivery() and insert_delivery().
CREATE OR REPLACE FUNCTION pgcursus_internal.release_member_jobs(
  _group_id bigint, _member text, _log_ids bigint[], _partitions int[], _offsets int8multirange[] DEFAULT NULL,
  _delivery_counts int[] DEFAULT NULL)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _row          queue_deliveries;
  _has_released boolean := false;
BEGIN
  FOR _row IN
    SELECT d.*
      FROM unnest(_log_ids, _partitions, _offsets, _delivery_counts) AS p (log_id, partition, offsets, delivery_count)
     CROSS JOIN LATERAL queue_position(_group_id, p.log_id, p.partition) q
     CROSS JOIN LATERAL unnest(q.leased_offsets + q.returned_offsets) AS u (r)
     CROSS JOIN LATERAL (
        SELECT o.*
          FROM queue_deliveries o
         WHERE o.log_id = p.log_id AND o.partition = p.partition AND o.group_id = _group_id
           AND o.first_offset >= lower(u.r) AND o.first_offset < upper(u.r) AND o.holder = _member
           AND (_offsets IS NULL OR (o.offsets && p.offsets AND o.delivery_count = p.delivery_count))
           FOR UPDATE) d
  LOOP
    PERFORM end_lost_attempts(_row, _row.offsets, 'failed', 'the consumer has left');
    PERFORM remove_delivery(_row);
    _row.leased_until := NULL;
    _row.holder := NULL;
    _row.leased_at := NULL;
    PERFORM insert_delivery(_row);
    _has_released := true;
  END LOOP;
  RETURN _has_released;
END
$$;
