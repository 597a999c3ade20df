-- join_group: adds a member to a group with broker-side assignment, registering the group if necessary.
--
-- Arguments: _member  the client's chosen name, or its member ID if it rejoins;
--            _topic   the topic to consume; may be NULL if the group is registered with a topic list or pattern;
--            _session_timeout_ms  the default session timeout. Expired members are removed before the new one joins.
-- Returns:   the member's assignment, as assignment_of().
-- Errors:    PC001 topic_needed, topic_not_assigned_to_group, topic_not_found {topic}, no_member_id {reason}, also as
--            adopt_group(), store_group() and check_group_size(); serialization_failure.
-- Tables:    group_definitions, group_members (written), topic_definitions (locked).
CREATE OR REPLACE FUNCTION pgcursus_internal.join_group(
  _group text, _member text, _topic text, _session_timeout_ms bigint, _client_host text DEFAULT NULL)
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
  IF EXISTS (SELECT FROM group_members m WHERE m.group_id = _current.group_id AND m.member_id = _member) THEN
    RETURN QUERY SELECT a.* FROM sync_group(_group, _member, _topic, NULL) a;
    RETURN;
  END IF;
  PERFORM check_group_size(_current);
  _member_id := new_member_id(_current.group_id, _current.generation, _member);
  INSERT INTO group_members (group_id, member_id, client_host) VALUES (_current.group_id, _member_id, _client_host);
  PERFORM rebalance_group(_group);
  RETURN QUERY SELECT a.* FROM assignment_of(_group, _member_id, _topic) a;
END
$$;
