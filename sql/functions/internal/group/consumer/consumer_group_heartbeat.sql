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
