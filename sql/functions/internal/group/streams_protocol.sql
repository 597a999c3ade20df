-- The streams group protocol (KIP-1071): heartbeats and the reconciliation of tasks.
--
-- Problem
--   A Kafka Streams member runs active and standby tasks instead of consuming partitions. The members of one process
--   share a state directory, so two of them must not run the same task, in either role.
--
-- Design
--   streams_group_heartbeat() locks the group, and identifies, admits or removes the member as in
--   group/reconciliation.sql. advance_streams_member() then stores the member's fields, refreshes the topology
--   (group/streams_topology.sql), runs the assignor if it is due (group/streams_assignor.sql), and calls
--   reconcile_streams_member(). streams_heartbeat_response() builds the response as JSON.
--
--   Active tasks are rows of group_assignments, whose source_id is the number of the subtopology. Standby tasks are
--   rows of streams_standby_tasks.
--
-- Invariants
--   * reconcile_streams_member() grants a task only while no other member of the same process owns it in either role.
--   * streams_heartbeat_response() repeats the assignment whenever the member reports different tasks, so a lost
--     response is repaired by a later heartbeat.
--   * is_settled lets the broker answer heartbeats from memory. advance_streams_member() sets it only for a reconciled
--     member without any status.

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

-- encode_streams_tasks: returns streams_member_tasks() in the format of decode_streams_tasks().
--
-- Tables:    streams_subtopologies (read), and as streams_member_tasks().
CREATE OR REPLACE FUNCTION pgcursus_internal.encode_streams_tasks(_group_id bigint, _member text, _role text)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN to_jsonb(ARRAY(SELECT jsonb_build_array(s.name, jsonb_agg(t.partition ORDER BY t.partition))
                          FROM streams_member_tasks(_group_id, _member, _role) t
                          JOIN streams_subtopologies s ON s.group_id = _group_id AND s.source_id = t.source_id
                         GROUP BY s.source_id, s.name
                         ORDER BY s.source_id));
END
$$;

-- decode_streams_tasks (private): converts tasks from [[subtopology ID, [partition, ...]], ...] to parallel arrays.
--
-- Returns:   NULL arrays for NULL. An unknown subtopology has the source 0.
-- Tables:    streams_subtopologies (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_streams_tasks(_group_id bigint, _tasks jsonb, OUT sources bigint[], OUT partitions int[])
LANGUAGE plpgsql STABLE STRICT
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  SELECT coalesce(array_agg(coalesce(s.source_id, 0)), '{}'), coalesce(array_agg(p.partition::int), '{}') INTO sources, partitions
    FROM jsonb_array_elements(_tasks) AS t (entry)
   CROSS JOIN jsonb_array_elements(t.entry -> 1) AS p (partition)
    LEFT JOIN streams_subtopologies s ON s.group_id = _group_id AND s.name = t.entry ->> 0;
END
$$;

-- streams_tasks_error (private): checks the tasks that a member reports, in the format of decode_streams_tasks().
--
-- Returns:   NULL, or an error message.
-- Tables:    streams_subtopologies, group_assignments, streams_standby_tasks (read).
--
-- A task that is still owned is valid even if its topic has since been deleted or recreated with fewer partitions.
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_tasks_error(_group_id bigint, _tasks jsonb)
RETURNS text
LANGUAGE plpgsql STABLE STRICT
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN (SELECT format('task %s_%s does not exist in the topology', t.entry ->> 0, p.partition)
            FROM jsonb_array_elements(_tasks) AS t (entry)
           CROSS JOIN jsonb_array_elements(t.entry -> 1) AS p (partition)
            LEFT JOIN streams_subtopologies s ON s.group_id = _group_id AND s.name = t.entry ->> 0
           WHERE s.name IS NULL OR p.partition::int < 0
              OR (s.task_count BETWEEN 1 AND p.partition::int
                  AND NOT EXISTS (SELECT FROM group_assignments a
                                   WHERE (a.group_id, a.source_id, a.partition) = (_group_id, s.source_id, p.partition::int))
                  AND NOT EXISTS (SELECT FROM streams_standby_tasks b
                                   WHERE (b.group_id, b.source_id, b.partition) = (_group_id, s.source_id, p.partition::int)))
           LIMIT 1);
END
$$;

-- advance_streams_member (private): applies the heartbeat of an identified or admitted member to its locked streams group.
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

-- update_streams_member (private): stores the fields of a heartbeat in a locked group. Absent fields are unchanged, except when joining.
--
-- Arguments: _fields  see streams_group_heartbeat().
-- Returns:   the member's row.
-- Tables:    group_members, member_heartbeats (written), group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.update_streams_member(
  _g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members, _is_joining boolean, _fields jsonb)
RETURNS pgcursus_internal.group_members
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _new group_members := _m;
BEGIN
  _new.client_id := _fields ->> 'client_id';
  _new.client_host := _fields ->> 'client_host';
  _new.rack_id := coalesce(_fields ->> 'rack_id', _m.rack_id);
  _new.process_id := coalesce(_fields ->> 'process_id', _m.process_id, '');
  _new.rebalance_timeout_ms := coalesce((_fields -> 'rebalance_timeout_ms')::int, _m.rebalance_timeout_ms);
  _new.session_timeout_ms := group_config(_g.name, 'streams.session.timeout.ms')::int;
  _new.streams_metadata := CASE WHEN _is_joining THEN jsonb_build_object('topology_epoch', _fields -> 'topology' -> 'epoch')
                                ELSE _m.streams_metadata END || (_fields -> 'metadata');
  IF _new IS DISTINCT FROM _m THEN
    UPDATE group_members m
       SET (client_id, client_host, rack_id, process_id, rebalance_timeout_ms, session_timeout_ms, streams_metadata) =
           (_new.client_id, _new.client_host, _new.rack_id, _new.process_id, _new.rebalance_timeout_ms,
            _new.session_timeout_ms, _new.streams_metadata)
     WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id;
  END IF;
  PERFORM FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id FOR NO KEY UPDATE;
  PERFORM store_heartbeat(_g.group_id, _m.member_id);
  RETURN _new;
END
$$;

-- reconcile_streams_member (private): moves a member of a locked streams group one step towards its target assignment.
--
-- Arguments: _active, _standby  the tasks that it reports as owned, for decode_streams_tasks(); NULL: not reported.
-- Returns:   as reconcile_member(), for active and standby tasks together.
-- Tables:    streams_standby_tasks, group_members (written), and as reconcile_member().
--
-- The members of a process share a state directory, so a task waits until no other member of the process runs it in
-- either role. A standby task that becomes active on the same member keeps running until then.
CREATE OR REPLACE FUNCTION pgcursus_internal.reconcile_streams_member(
  _g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members, _active jsonb, _standby jsonb,
  OUT epoch bigint, OUT has_changed boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _process CONSTANT text[] := ARRAY(SELECT m.member_id FROM group_members m
                                     WHERE m.group_id = _g.group_id AND m.process_id = _m.process_id);
BEGIN
  UPDATE streams_standby_tasks t SET (is_owned, is_revoking) = (false, false)
   WHERE t.group_id = _g.group_id AND t.member_id = _m.member_id AND t.is_revoking AND _standby IS NOT NULL
     AND (t.source_id, t.partition) NOT IN (
       SELECT o.* FROM decode_streams_tasks(_g.group_id, _standby) d, unnest(d.sources, d.partitions) o);

  SELECT r.epoch, r.has_changed INTO epoch, has_changed
    FROM decode_streams_tasks(_g.group_id, _active) owned,
         (SELECT array_agg(t.source_id) AS sources, array_agg(t.partition) AS partitions
            FROM streams_standby_tasks t
           WHERE t.group_id = _g.group_id AND t.member_id = ANY (array_remove(_process, _m.member_id)) AND t.is_owned) withheld,
         reconcile_member(_g, _m, owned.sources, owned.partitions, withheld.sources, withheld.partitions) r;

  DELETE FROM streams_standby_tasks t
   WHERE t.group_id = _g.group_id AND t.member_id = _m.member_id AND NOT t.is_target
     AND (NOT t.is_owned OR (t.source_id, t.partition) IN (SELECT * FROM streams_member_tasks(_g.group_id, _m.member_id, 'active')));
  UPDATE streams_standby_tasks t SET is_revoking = true
   WHERE t.group_id = _g.group_id AND t.member_id = _m.member_id AND NOT t.is_target AND NOT t.is_revoking
     AND (t.source_id, t.partition) NOT IN (SELECT * FROM streams_member_tasks(_g.group_id, _m.member_id, 'target_active'));
  has_changed := has_changed OR FOUND;
  UPDATE streams_standby_tasks t SET is_owned = true
   WHERE t.group_id = _g.group_id AND t.member_id = _m.member_id AND NOT t.is_owned
     AND NOT EXISTS (SELECT FROM group_assignments a
                      WHERE (a.group_id, a.source_id, a.partition) = (t.group_id, t.source_id, t.partition)
                        AND a.owner = ANY (_process))
     AND NOT EXISTS (SELECT FROM streams_standby_tasks o
                      WHERE (o.group_id, o.source_id, o.partition) = (t.group_id, t.source_id, t.partition)
                        AND o.member_id = ANY (_process) AND o.is_owned);
  has_changed := has_changed OR FOUND;

  -- The rebalance timeout also covers standby tasks, because they can hold up an active one.
  UPDATE group_members m SET rebalancing_since = coalesce(_m.rebalancing_since, clock_timestamp())
   WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id AND m.rebalancing_since IS NULL
     AND EXISTS (SELECT FROM streams_standby_tasks t WHERE t.group_id = m.group_id AND t.member_id = m.member_id AND t.is_revoking);
END
$$;

-- streams_member_tasks (private): returns the tasks of a member.
--
-- Arguments: _role  active or standby: its current assignment; target_active or target_standby.
-- Tables:    group_assignments, streams_standby_tasks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_member_tasks(_group_id bigint, _member text, _role text)
RETURNS TABLE (source_id bigint, partition int)
LANGUAGE sql STABLE
AS $$
  SELECT a.source_id, a.partition FROM pgcursus_internal.group_assignments a
   WHERE _role = 'active' AND a.group_id = _group_id AND a.owner = _member AND NOT a.is_revoking
   UNION ALL
  SELECT a.source_id, a.partition FROM pgcursus_internal.group_assignments a
   WHERE _role = 'target_active' AND a.group_id = _group_id AND a.target = _member
   UNION ALL
  SELECT t.source_id, t.partition FROM pgcursus_internal.streams_standby_tasks t
   WHERE t.group_id = _group_id AND t.member_id = _member
     AND CASE _role WHEN 'standby' THEN t.is_owned AND NOT t.is_revoking WHEN 'target_standby' THEN t.is_target END
$$;

-- streams_heartbeat_response (private): returns the response to a heartbeat that has been applied.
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

-- streams_statuses (private): returns the statuses for a member's heartbeat response, as an object from their names to details.
--
-- Arguments: _delay  from assign_streams_tasks().
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_statuses(_s pgcursus_internal.streams_groups, _m pgcursus_internal.group_members, _delay text)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _epoch CONSTANT int := (_m.streams_metadata -> 'topology_epoch')::int;
BEGIN
  RETURN (SELECT coalesce(jsonb_object_agg(x.status, x.detail), '{}')
            FROM (VALUES (_s.status, _s.status_detail),
                         ('assignment_delayed', _delay),
                         ('stale_topology', CASE WHEN _epoch < _s.topology_epoch THEN format(
                            'topology epoch %s of the member is behind epoch %s of the group', _epoch, _s.topology_epoch) END),
                         ('shutdown_application', 'member ' || _s.shutdown_member || ' requested the shutdown of the application'),
                         ('missing_client_tags',
                          (SELECT 'client tags for streams.rack.aware.assignment.tags are missing: ' || left(string_agg(t.key, ', '), 2000)
                             FROM unnest(_s.rack_tags) AS t (key)
                            WHERE _m.streams_metadata -> 'client_tags' -> t.key IS NULL))) AS x (status, detail)
           WHERE x.detail IS NOT NULL);
END
$$;

-- streams_report_differs (private): tests whether a member reports other tasks than it is assigned.
--
-- Arguments: _role  active or standby; _tasks  for decode_streams_tasks(), in any order and grouping.
-- Returns:   NULL if _tasks is NULL.
-- Tables:    as decode_streams_tasks() and streams_member_tasks().
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_report_differs(_group_id bigint, _member text, _role text, _tasks jsonb)
RETURNS boolean
LANGUAGE plpgsql STABLE STRICT
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN EXISTS (SELECT
                   FROM (SELECT r.* FROM decode_streams_tasks(_group_id, _tasks) d,
                                         unnest(d.sources, d.partitions) AS r (source_id, partition)) reported
                   FULL JOIN streams_member_tasks(_group_id, _member, _role) assigned USING (source_id, partition)
                  WHERE reported.source_id IS NULL OR assigned.source_id IS NULL);
END
$$;

-- streams_endpoints (private): returns the members' endpoints for interactive queries, with the input partitions of their tasks.
--
-- Returns:   [{endpoint, active, standby}]. The last two are [[topic, [partition, ...]], ...].
-- Tables:    group_members, streams_subtopologies (read), and as streams_member_tasks().
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_endpoints(_s pgcursus_internal.streams_groups)
RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT to_jsonb(ARRAY(
    SELECT jsonb_build_object('endpoint', m.streams_metadata -> 'endpoint') || jsonb_object_agg(r.role, ARRAY(
             SELECT jsonb_build_array(i.topic, jsonb_agg(t.partition ORDER BY t.partition))
               FROM streams_member_tasks(m.group_id, m.member_id, r.role) t
               JOIN streams_subtopologies s ON s.group_id = m.group_id AND s.source_id = t.source_id
              CROSS JOIN unnest(s.input_topics) AS i (topic)
              WHERE t.partition < (_s.partition_counts -> i.topic)::int
              GROUP BY i.topic
              ORDER BY i.topic))
      FROM group_members m, (VALUES ('active'), ('standby')) AS r (role)
     WHERE m.group_id = _s.group_id AND m.streams_metadata ? 'endpoint'
     GROUP BY m.group_id, m.member_id
     ORDER BY m.member_id))
$$;
