-- add_group_topics: adds existing topics to a classic group.
--
-- Returns:   the group's row; NULL if the group or a topic is locked: retry.
-- Tables:    group_definitions (written), topic_definitions (locked).
--
-- An unknown group is created, and an empty group of another type is converted and keeps its offsets. It never waits,
-- so the caller may already hold the group lock in shared mode.
CREATE OR REPLACE FUNCTION pgcursus_internal.add_group_topics(_group text, _topics text[])
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _current group_definitions;
  _wanted  text[];
  _found   text[];
  _counts  int[];
BEGIN
  IF NOT pg_try_advisory_xact_lock(group_lock_key(_group)) THEN
    RETURN NULL;
  END IF;
  SELECT g.* INTO _current FROM group_definitions g WHERE g.name = _group FOR UPDATE SKIP LOCKED;
  IF NOT FOUND AND EXISTS (SELECT FROM group_definitions g WHERE g.name = _group) THEN
    RETURN NULL;
  END IF;
  _wanted := ARRAY(SELECT unnest(_topics) UNION SELECT unnest(_current.topics) WHERE _current.registered);
  SELECT coalesce(array_agg(t.name ORDER BY t.name), '{}'), coalesce(array_agg(t.partition_count ORDER BY t.name), '{}')
    INTO _found, _counts
    FROM (SELECT d.name, d.partition_count FROM topic_definitions d
           WHERE d.name = ANY (_wanted) FOR SHARE SKIP LOCKED) t;
  IF cardinality(_found) IS DISTINCT FROM cardinality(_wanted) THEN
    RETURN NULL;
  ELSIF _current.registered IS NOT TRUE THEN
    _current := store_group(_current, _group, 'members', '', _found);
  END IF;
  UPDATE group_definitions g
     SET selector = 'members', selector_text = '', topics = _found, partition_counts = _counts,
         emptied_at = coalesce(g.emptied_at, (SELECT clock_timestamp()
                                               WHERE NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = g.group_id)))
   WHERE g.name = _group
  RETURNING g.* INTO _current;
  RETURN _current;
END
$$;
