-- retire_groups: unregisters the groups of a locked topic that is being deleted or truncated.
--
-- Errors:    serialization_failure.
-- Tables:    group_definitions (written).
--
-- The caller has checked group_in_use(). Classic groups, and queues with members or other topics, only lose the topic.
-- A queue's state for the topic is removed with its log.
CREATE OR REPLACE FUNCTION pgcursus_internal.retire_groups(_topic text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _name    text;
  _current group_definitions;
BEGIN
  FOR _name IN
    SELECT g.name FROM group_definitions g
     WHERE g.registered AND g.topics @> ARRAY[_topic]
     ORDER BY g.name
  LOOP
    _current := lock_group(_name);
    IF _current.selector = 'members'
       OR (_current.selector = 'queue'
           AND (cardinality(_current.topics) > 1
                OR EXISTS (SELECT FROM group_members m WHERE m.group_id = _current.group_id))) THEN
      UPDATE group_definitions g
         SET topics = array_remove(g.topics, _topic),
             partition_counts = g.partition_counts[:array_position(g.topics, _topic) - 1]
                                || g.partition_counts[array_position(g.topics, _topic) + 1:]
       WHERE g.name = _name;
    ELSE
      PERFORM retire_group(_name);
    END IF;
  END LOOP;
END
$$;
