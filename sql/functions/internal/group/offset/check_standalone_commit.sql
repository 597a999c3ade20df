-- check_standalone_commit: checks that a non-member may commit offsets of a topic for a registered group.
--
-- Returns:   as check_commit_fence(), with the errors group_in_use (it has members), group_differs (it is a queue),
--            topic_not_assigned_to_group, and group_not_found (it was deleted or has expired before the caller locked it).
-- Tables:    group_definitions, group_members, topic_definitions (read).
--
-- The caller holds the group's advisory lock and, above READ COMMITTED, its row lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_standalone_commit(_group text, _topic text)
RETURNS pgcursus_internal.commit_fence
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _current group_definitions;
  _fence   commit_fence;
BEGIN
  SELECT g.* INTO _current FROM group_definitions g WHERE g.name = _group;
  _fence.group_id := _current.group_id;
  _fence.registration_epoch := _current.registration_epoch;
  SELECT t.log_id INTO _fence.log_id FROM topic_definitions t WHERE t.name = _topic;
  PERFORM FROM group_members m WHERE m.group_id = _current.group_id;
  IF FOUND THEN
    _fence.code := 'group_in_use';
    _fence.fields := jsonb_build_object('group', _group);
  ELSIF _current.registered IS NOT TRUE THEN
    _fence.code := 'group_not_found';
    _fence.fields := jsonb_build_object('group', _group);
  ELSIF _current.selector = 'queue' THEN
    _fence.code := 'group_differs';
    _fence.fields := jsonb_build_object('reason', format('group "%s" is a work queue: use take()', _group));
  ELSIF _topic <> ALL (_current.topics) THEN
    _fence.code := 'topic_not_assigned_to_group';
    _fence.fields := wrong_topic_fields(_current.selector, _current.topics, _topic);
  END IF;
  RETURN _fence;
END
$$;
