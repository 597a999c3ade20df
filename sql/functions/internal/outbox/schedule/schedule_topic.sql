-- schedule_topic: returns the topic of a schedule, if the roles that have defined it may still publish to it.
--
-- Errors:    insufficient_privilege; as publishable_topic().
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.schedule_topic(_schedule pgcursus_internal.schedule_definitions)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _role name;
BEGIN
  FOREACH _role IN ARRAY _schedule.roles LOOP
    -- This also raises an error for a role that no longer exists.
    IF NOT has_function_privilege(_role, 'pgcursus_internal.schedule_as'::regproc, 'EXECUTE') THEN
      RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', MESSAGE = format('role "%s" may no longer publish', _role);
    END IF;
  END LOOP;
  RETURN publishable_topic(caller_with_roles(_schedule.roles),
                           (SELECT t.name FROM topic_definitions t WHERE t.topic_id = _schedule.topic_id), NULL);
END
$$;
