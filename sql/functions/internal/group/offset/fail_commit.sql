-- fail_commit: raises the SQL API error for a failed check_standalone_commit() or check_commit_fence().
--
-- Errors:    invalid_parameter_value for a topic that the group does not consume; object_in_use if the group has
--            members and the caller is not one; otherwise object_not_in_prerequisite_state.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_commit(_group text, _fence pgcursus_internal.commit_fence)
RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _fence.code = 'topic_not_assigned_to_group' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('group "%s" does not consume topic "%s"', _group, _fence.fields ->> 'actual'),
      DETAIL = coalesce('The group was registered for topic "' || (_fence.fields ->> 'expected') || '".',
                        'The group was registered for other topics.'),
      HINT = format('Use a separate group for each topic, such as "%s-%s".', _group, _fence.fields ->> 'actual');
  END IF;
  RAISE EXCEPTION USING
    ERRCODE = CASE _fence.code WHEN 'group_in_use' THEN 'object_in_use' ELSE 'object_not_in_prerequisite_state' END,
    MESSAGE = CASE _fence.code
                WHEN 'group_in_use' THEN format('group "%s" has active members', _group)
                WHEN 'group_differs' THEN _fence.fields ->> 'reason'
                ELSE format('cannot commit offsets for group "%s": %s', _group, _fence.code) END,
    DETAIL = _fence.fields::text;
END
$$;
