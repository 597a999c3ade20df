-- lock_topic: locks a topic and its consumer groups until the transaction ends.
--
-- Arguments: _topic.
-- Returns:   the topic's row; NULL when there is none.
-- Errors:    lock_not_available after half a second: try again.
-- Tables:    topic_definitions, group_definitions (locked).
--
-- Requires READ COMMITTED, so that later statements see the commits of earlier lock holders. The short lock_timeout
-- also applies to the caller's later locks, because other sessions queue behind the ones already held.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_topic(_topic text)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _found topic_definitions;
BEGIN
  PERFORM set_config('lock_timeout', '500ms', true);
  SELECT t.* INTO _found FROM topic_definitions t WHERE t.name = _topic FOR UPDATE;
  PERFORM FROM group_definitions g
    WHERE g.registered AND g.topics @> ARRAY[_topic]
    ORDER BY g.name
      FOR UPDATE;
  RETURN _found;
END
$$;
