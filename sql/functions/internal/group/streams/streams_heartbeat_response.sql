-- streams_heartbeat_response: returns the response to a heartbeat that has been applied.
--
-- Arguments: _fields  see streams_group_heartbeat(); _delay  from assign_streams_tasks();
--            _sends_tasks  include the assignment even if the member has reported exactly that.
-- Returns:   an object with heartbeat_interval_ms, statuses (streams_statuses()), endpoint_epoch, and if they are needed:
--            active and standby (encode_streams_tasks()), endpoints (streams_endpoints()), and missing_topics, the first
--            100 internal topics to create.
-- Tables:    streams_groups, topic_definitions (read), and as the functions named.
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_heartbeat_response(
  _g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members, _fields jsonb, _delay text, _sends_tasks boolean)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _s        streams_groups;
  _response jsonb;
BEGIN
  SELECT s.* INTO STRICT _s FROM streams_groups s WHERE s.group_id = _g.group_id;
  _response := jsonb_build_object('heartbeat_interval_ms', group_config(_g.name, 'streams.heartbeat.interval.ms')::int,
                                  'statuses', streams_statuses(_s, _m, _delay), 'endpoint_epoch', _s.endpoint_epoch);
  -- A report that differs may mean that a response was lost.
  IF _sends_tasks OR streams_report_differs(_g.group_id, _m.member_id, 'active', _fields -> 'tasks' -> 'active')
     OR streams_report_differs(_g.group_id, _m.member_id, 'standby', _fields -> 'tasks' -> 'standby') THEN
    _response := _response || jsonb_build_object('active', encode_streams_tasks(_g.group_id, _m.member_id, 'active'),
                                                 'standby', encode_streams_tasks(_g.group_id, _m.member_id, 'standby'));
  END IF;
  IF (_fields -> 'endpoint_epoch')::int <> _s.endpoint_epoch OR (_fields ? 'topology' AND _s.endpoint_epoch > 0) THEN
    _response := _response || jsonb_build_object('endpoints', streams_endpoints(_s));
  END IF;
  IF _s.status = 'missing_internal_topics' THEN
    _response := _response || jsonb_build_object('missing_topics', ARRAY(
      SELECT i.definition || jsonb_build_object('partitions', _s.partition_counts -> i.name)
        FROM streams_internal_topics(streams_topology(_g.group_id)) i
       WHERE NOT EXISTS (SELECT FROM topic_definitions t WHERE t.name = i.name)
       ORDER BY i.name COLLATE "C"
       LIMIT 100));
  END IF;
  RETURN _response;
END
$$;
