-- try_lock_group: takes a shared lock on a group without waiting, and registers the group if it is new.
--
-- Arguments: _group  a valid name; _topic  an existing topic, for which a new group is registered.
-- Returns:   false if the caller would have to wait.
-- Errors:    none.
-- Tables:    group_definitions, topic_definitions (locked; the first written when the group is new).
--
-- Registering takes the lock exclusively, because the group is invisible to other transactions until the commit. Lock
-- order: the topic's row, the group's row, the group's advisory lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.try_lock_group(_group text, _topic text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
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
  IF _current.name IS NULL AND EXISTS (SELECT FROM group_definitions g WHERE g.name = _group) THEN
    RETURN false;
  ELSIF NOT pg_try_advisory_xact_lock(group_lock_key(_group)) THEN
    RETURN false;
  END IF;
  -- Another transaction may have registered it just before the lock was acquired.
  IF NOT EXISTS (SELECT FROM group_definitions g WHERE g.name = _group AND g.registered) THEN
    PERFORM store_group(_current, _group, 'topic', _topic, ARRAY[_topic], _in_sql => true);
  END IF;
  RETURN true;
END
$$;
