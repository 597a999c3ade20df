-- ensure_queue: creates a queue or adds existing topics to one, and locks its row.
--
-- Returns:   the group's row; NULL if the name belongs to another group type, even an empty group, because those
--            have no per-record state.
-- Errors:    as check_queue_topics() and check_declared_queue().
-- Tables:    group_definitions (written), topic_definitions (locked).
--
-- Runs at READ COMMITTED. Lock order: topics, the group's row and, for a new queue only, its advisory lock. Workers
-- hold an existing queue's advisory lock for whole transactions, and members must be able to join meanwhile.
CREATE OR REPLACE FUNCTION pgcursus_internal.ensure_queue(_group text, _topics text[])
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _current group_definitions;
BEGIN
  PERFORM FROM topic_definitions t WHERE t.name = ANY (_topics) ORDER BY t.name FOR SHARE;
  PERFORM check_queue_topics(_topics);
  PERFORM check_declared_queue(_group, _topics);
  SELECT g.* INTO _current FROM group_definitions g WHERE g.name = _group FOR UPDATE;
  IF _current.registered IS NOT TRUE THEN
    PERFORM lock_group(_group);
    SELECT g.* INTO _current FROM group_definitions g WHERE g.name = _group;
  END IF;
  IF _current.registered IS NOT TRUE THEN
    _current := store_group(_current, _group, 'queue', '', '{}');
  ELSIF _current.selector <> 'queue' THEN
    RETURN NULL;
  END IF;
  IF NOT _current.topics @> _topics THEN
    UPDATE group_definitions g
       SET (topics, partition_counts) =
           (SELECT coalesce(array_agg(t.name ORDER BY t.name), '{}'),
                   coalesce(array_agg(t.partition_count ORDER BY t.name), '{}')
              FROM topic_definitions t
             WHERE t.name = ANY (_current.topics || _topics))
     WHERE g.name = _group
    RETURNING g.* INTO STRICT _current;
    PERFORM notify_brokers('control', 'group ' || _group);  -- authorization depends on the topics
  END IF;
  RETURN _current;
END
$$;
