-- make_queue: makes a group a work queue that has certain topics, if it is none yet, and the caller the only one who
-- changes who and what is in it.
--
-- Arguments: _group   its name, which is valid; _topics  existing ones, beside those that it has.
-- Returns:   the group's row; NULL for a group of another kind, also one without members: its offsets say nothing of
--            single records.
-- Errors:    none.
-- Tables:    group_definitions (written), topic_definitions (locked).
--
-- For READ COMMITTED. The locks in the order of all others: topics, the group's row, and for a new queue its advisory
-- lock. That of an old one its workers have for as long as their transactions last, and others may join meanwhile.
CREATE OR REPLACE FUNCTION pgcursus.make_queue(_group text, _topics text[])
RETURNS pgcursus.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _current group_definitions;
BEGIN
  PERFORM FROM topic_definitions t WHERE t.name = ANY (_topics) ORDER BY t.name FOR SHARE;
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
    PERFORM announce('control', 'group ' || _group);  -- who may look at it depends on its topics
  END IF;
  RETURN _current;
END
$$;
