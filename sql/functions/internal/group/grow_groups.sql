-- grow_groups: assigns the new partitions of a locked topic to the groups that consume it.
--
-- Errors:    serialization_failure.
-- Tables:    group_definitions, group_members, queue_positions, offset_commits (written), topic_definitions (read).
--
-- Groups with members are rebalanced, except classic groups, whose members react to the metadata change themselves.
-- A queue starts a new partition at offset 0. At the log end, it would skip the jobs that precede its next poll. So
-- does a group of SQL workers (keep_group_for_sql()), so that consume() notices records that are removed before its first.
CREATE OR REPLACE FUNCTION pgcursus_internal.grow_groups(_topic text, _partition_count int)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _log_id  CONSTANT bigint := (SELECT t.log_id FROM topic_definitions t WHERE t.name = _topic);
  _name    text;
  _current group_definitions;
  _first   int;  -- the first partition that is new to the group
BEGIN
  FOR _name IN
    SELECT g.name FROM group_definitions g
     WHERE g.registered AND g.topics @> ARRAY[_topic]
     ORDER BY g.name
  LOOP
    _current := lock_group(_name);
    _first := _current.partition_counts[array_position(_current.topics, _topic)];
    IF _current.selector = 'queue' THEN
      PERFORM reset_queue_partition(_current.group_id, _log_id, n, 0) FROM generate_series(_first, _partition_count - 1) n;
    ELSIF _current.kept_until = 'infinity' THEN
      PERFORM store_offsets(_current.group_id, array_agg(_log_id), array_agg(n), array_agg(0::bigint))
         FROM generate_series(_first, _partition_count - 1) n;
    END IF;
    UPDATE group_definitions g
       SET partition_counts[array_position(g.topics, _topic)] = _partition_count
     WHERE g.name = _name;
    PERFORM FROM group_members m WHERE m.group_id = _current.group_id AND _current.selector <> 'members';
    IF FOUND THEN
      PERFORM rebalance_group(_name);
    END IF;
  END LOOP;
END
$$;
