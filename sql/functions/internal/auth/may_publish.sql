-- may_publish: tests whether a caller has both the privilege to publish and write access to a topic.
-- Tables:    as find_denial().
CREATE OR REPLACE FUNCTION pgcursus_internal.may_publish(
  _caller pgcursus_internal.sql_caller, _topic pgcursus_internal.topic_definitions)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _role name;
BEGIN
  FOREACH _role IN ARRAY _caller.roles LOOP
    IF NOT has_function_privilege(_role, 'pgcursus_internal.enqueue_record'::regproc, 'EXECUTE') THEN
      RETURN false;
    END IF;
  END LOOP;
  RETURN find_denial(_caller, 'produce', 'topic', _topic.name, _topic) IS NULL;
END
$$;
