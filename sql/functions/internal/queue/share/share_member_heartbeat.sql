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
