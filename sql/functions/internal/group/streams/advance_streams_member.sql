-- advance_streams_member: applies the heartbeat of an identified or admitted member to its locked streams group.
--
-- Arguments and results are those of streams_group_heartbeat().
-- Tables:    streams_groups (written), and as the functions that it calls.
CREATE OR REPLACE FUNCTION pgcursus_internal.advance_streams_member(
  _g pgcursus_internal.group_definitions, _before pgcursus_internal.group_members, _epoch bigint, _fields jsonb,
  OUT epoch bigint, OUT is_settled boolean, OUT response jsonb)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _m           group_members := update_streams_member(_g, _before, _epoch = 0, _fields);
  _has_moved   CONSTANT boolean := _m.streams_metadata -> 'endpoint' IS DISTINCT FROM _before.streams_metadata -> 'endpoint';
  _assignment  record;
  _has_changed boolean;
BEGIN
  _has_changed := refresh_streams_group(_g);
  IF _has_changed OR (_m.process_id, _m.streams_metadata -> 'client_tags')
                     IS DISTINCT FROM (_before.process_id, _before.streams_metadata -> 'client_tags') THEN
    _g := bump_group_epoch(_g);
  END IF;
  SELECT a.* INTO _assignment FROM assign_streams_tasks(_g, (_fields -> 'may_delay')::boolean) a;
  _g := _assignment.assigned;
  SELECT r.epoch, r.has_changed INTO epoch, _has_changed
    FROM reconcile_streams_member(_g, _m, _fields -> 'tasks' -> 'active', _fields -> 'tasks' -> 'standby') r;
  IF _has_moved OR (_has_changed AND _m.streams_metadata ? 'endpoint') THEN
    UPDATE streams_groups s SET endpoint_epoch = s.endpoint_epoch + 1 WHERE s.group_id = _g.group_id;
    PERFORM notify_brokers('control', 'group ' || _g.name);
  END IF;
  _m.member_epoch := epoch;
  response := streams_heartbeat_response(_g, _m, _fields, _assignment.delay, _has_changed OR epoch <> _epoch);
  is_settled := response -> 'statuses' = '{}' AND is_member_reconciled(_g, _m);
END
$$;
