-- streams_group_heartbeat: handles StreamsGroupHeartbeat (KIP-1071): a member joins, stays in or leaves a streams group.
--
-- Arguments: _epoch   0: join; positive: the last epoch received; -1: leave; -2: a static member will return;
--            _fields  an object. Always: client_id, client_host, may_delay, shuts_down, and metadata (changes to
--              group_members.streams_metadata). When joining: topology (register_streams_group()). Optional: rack_id,
--              process_id, rebalance_timeout_ms, endpoint_epoch, and the owned tasks {active, standby}
--              (decode_streams_tasks()).
-- Returns:   status    NULL, unknown_group, or as register_streams_group() and identify_member(); reason  NULL or a message;
--            epoch     the member epoch;
--            is_settled  nothing will change for the member until the brokers are notified;
--            response  see streams_heartbeat_response(); NULL for an error or a leave.
-- Errors:    serialization_failure; as register_streams_group() and admit_member().
-- Tables:    group_definitions, group_members, group_assignments, streams_groups, streams_subtopologies,
--            streams_standby_tasks (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_group_heartbeat(
  _group text, _member text, _instance text, _epoch bigint, _fields jsonb,
  OUT status text, OUT reason text, OUT group_id bigint, OUT epoch bigint, OUT is_settled boolean, OUT response jsonb)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _g     pgcursus_internal.group_definitions := lock_group(_group);
  _tasks CONSTANT pg_catalog.jsonb := _fields -> 'tasks';
  _m     pgcursus_internal.group_members;
  _step  pg_catalog.record;
BEGIN
  IF _epoch = 0 THEN
    SELECT r.* INTO _step FROM register_streams_group(_g, _group, _fields -> 'topology') r;
    SELECT _step.status, _step.reason INTO status, reason;
    _g := _step.registered;
  ELSE
    status := CASE WHEN _g.registered IS NOT TRUE THEN 'unknown_group'
                   WHEN _g.group_type IS DISTINCT FROM 'streams' THEN 'wrong_type' END;
  END IF;
  IF status IS NULL THEN
    SELECT i.* INTO _step
      FROM decode_streams_tasks(_g.group_id, _tasks -> 'active') d,
           identify_member(_g, _member, _instance, _epoch, d.sources, d.partitions) i;
    _m := _step.member;
    IF _step.status IS NULL AND _epoch > 0 THEN
      reason := streams_tasks_error(_g.group_id, (_tasks -> 'active') || (_tasks -> 'standby'));
    END IF;
    status := CASE WHEN reason IS NULL THEN _step.status ELSE 'invalid_request' END;
  END IF;
  IF status IS NOT NULL THEN
    RETURN;
  END IF;

  group_id := _g.group_id;
  IF _epoch = 0 THEN
    UPDATE streams_groups s SET (started_at, assigned_at, shutdown_member) = (clock_timestamp(), NULL, NULL)
     WHERE s.group_id = _g.group_id AND NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id);
  END IF;
  IF (_fields -> 'shuts_down')::boolean THEN
    UPDATE streams_groups s SET shutdown_member = _member WHERE s.group_id = _g.group_id AND s.shutdown_member IS NULL;
    PERFORM notify_brokers('control', 'group ' || _group);
  END IF;
  IF _epoch < 0 THEN
    UPDATE streams_standby_tasks t SET (is_owned, is_revoking) = (false, false)
     WHERE t.group_id = _g.group_id AND t.member_id = _member AND t.is_revoking;
    PERFORM depart_member(_g, _m, _epoch);
    epoch := _epoch;
    RETURN;
  END IF;
  SELECT a.* INTO epoch, is_settled, response
    FROM advance_streams_member(_g, CASE WHEN _epoch = 0 THEN admit_member(_g, _m, _member, _instance) ELSE _m END, _epoch, _fields) a;
END
$$;
