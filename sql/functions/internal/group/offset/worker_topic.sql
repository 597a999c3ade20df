-- worker_topic: returns the definition of a topic that a caller may consume in a group.
-- Errors:    as readable_topic(); insufficient_privilege if a role may not execute read(), or use the group;
--            object_not_in_prerequisite_state above READ COMMITTED; as check_group_name().
-- Tables:    topic_definitions, batch_storage_guard (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.worker_topic(_caller pgcursus_internal.sql_caller, _group text, _topic text)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _role  name;
  _found topic_definitions;
BEGIN
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = 'consume() and work queues require isolation level READ COMMITTED',
      HINT = 'An older snapshot would not show the offsets committed by other workers.';
  END IF;
  FOREACH _role IN ARRAY _caller.roles LOOP
    IF NOT may_read_records(_role) THEN
      RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
        MESSAGE = format('role "%s" is not allowed to read records', _role),
        HINT = 'consume() and take() require the privileges of both pgcursus_reader and pgcursus_writer.';
    END IF;
  END LOOP;
  SELECT t.* INTO _found FROM topic_definitions t, batch_storage_guard WHERE t.name = _topic;
  IF FOUND AND is_group_name(_group) AND find_denial(_caller, 'consume', 'group', _group) IS NULL
     AND find_denial(_caller, 'consume', 'topic', _topic, _found) IS NULL THEN
    RETURN _found;
  END IF;
  PERFORM check_group_name(_group), authorize(_caller, 'consume', 'group', _group);  -- these find the error
  RETURN readable_topic(_caller, 'consume', _topic, NULL);
END
$$;
