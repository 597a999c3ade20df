-- share_group: keeps a group as it is until the caller's transaction ends, or says that somebody is changing it.
--
-- Arguments: _group, _topic  a valid name and a topic that exists; a group that is not registered is, for the topic.
-- Returns:   false when the caller would have to wait.
-- Errors:    none.
-- Tables:    group_definitions, topic_definitions (locked; the first written when the group is new).
--
-- Any number of callers share a group. Who registers it has it alone until its transaction ends, as nobody else can
-- see the group until then. The locks in the order of all others: the topic's row, the group's row, its advisory lock.
CREATE OR REPLACE FUNCTION pgcursus.share_group(_group text, _topic text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _current group_definitions;
BEGIN
  IF EXISTS (SELECT FROM group_definitions g WHERE g.name = _group AND g.registered) THEN
    RETURN pg_try_advisory_xact_lock_shared(group_lock_key(_group));
  END IF;
  PERFORM FROM topic_definitions t WHERE t.name = _topic FOR SHARE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  SELECT g.* INTO _current FROM group_definitions g WHERE g.name = _group FOR UPDATE SKIP LOCKED;
  IF (_current.name IS NULL AND EXISTS (SELECT FROM group_definitions g WHERE g.name = _group))
     OR NOT pg_try_advisory_xact_lock(group_lock_key(_group)) THEN
    RETURN false;
  END IF;
  -- Another may have registered it an instant before the lock was had.
  IF NOT EXISTS (SELECT FROM group_definitions g WHERE g.name = _group AND g.registered) THEN
    PERFORM store_group(_current, _group, 'topic', _topic, ARRAY[_topic]);
  END IF;
  RETURN true;
END
$$;
