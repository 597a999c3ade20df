-- lock_schedule: locks a schedule, which need not exist, so that a caller can replace or delete it.
--
-- Returns:   its row, or NULL.
-- Errors:    insufficient_privilege if the caller may not write to its topic.
-- Tables:    schedule_definitions (locked), topic_definitions (read).
--
-- The advisory lock serializes all changes, which keeps the number of schedules within its limit. The row lock waits
-- for a run that the relay is publishing.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_schedule(_caller pgcursus_internal.sql_caller, _name text)
RETURNS pgcursus_internal.schedule_definitions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _schedule schedule_definitions;
BEGIN
  PERFORM pg_advisory_xact_lock(1885823843, 6);
  SELECT s.* INTO _schedule FROM schedule_definitions s WHERE s.name = _name FOR UPDATE;
  -- The owner's members can remove the schedules of a topic whose policy denies all writes.
  IF FOUND AND NOT has_privileges_of(_caller, current_user)
     AND (SELECT find_denial(_caller, 'produce', 'topic', t.name, t) IS NOT NULL
            FROM topic_definitions t WHERE t.topic_id = _schedule.topic_id) THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('permission denied for schedule "%s"', _name),
      DETAIL = 'It publishes to a topic to which this role may not write.';
  END IF;
  RETURN _schedule;
END
$$;
