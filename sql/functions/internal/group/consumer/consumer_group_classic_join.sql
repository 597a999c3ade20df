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
         OR NOT classic_group_supports_protocols(_g, 'consumer', _protocols) THEN 'inconsistent'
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
