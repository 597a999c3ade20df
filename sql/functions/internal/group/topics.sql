-- The topics of a group: adding them, and following their growth, truncation and deletion.
--
-- Problem
--   A group's row lists its topics and their partition counts, for assignment, authorization and monitoring. Kafka
--   clients do not declare that list, so it must be derived from their subscriptions and offset commits. The list must
--   also follow the topics when they gain partitions or are deleted.
--
-- Design
--   add_group_topics() extends the list for an offset commit, without waiting for any row or advisory lock of the
--   group. classic_group_add_subscription() extends it for a subscription in a classic, consumer or streams group.
--   restore_group_topic() adds a topic whose offsets the group has lost.
--
--   Operations on a topic lock the topic first, and then visit its groups. grow_groups() stores the new partition
--   count. A deletion or truncation is preceded by group_in_use(), and calls retire_groups(), which unregisters a group
--   that has no other purpose, or updates its list.
--
-- Invariants
--   * In group_definitions, topics is sorted, and partition_counts is in the same order. A CHECK constraint compares
--     only their lengths.
--   * grow_groups() and retire_groups() lock the groups in the order of their names.
--   * grow_groups() starts a queue, and a group of SQL workers, at offset 0 of each new partition, so that neither
--     skips the records that precede its next poll.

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

-- classic_group_add_subscription: records a member's subscription and protocol type in a locked group, for monitoring.
--
-- Tables:    group_definitions (written), topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_add_subscription(_g pgcursus_internal.group_definitions, _topics text[], _type text)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF _g.protocol_type = _type AND _g.topics @> coalesce(_topics, '{}') THEN
    RETURN _g;
  END IF;
  UPDATE group_definitions g
     SET (topics, partition_counts) =
         (SELECT coalesce(array_agg(t.name ORDER BY t.name), '{}'),
                 coalesce(array_agg(t.partition_count ORDER BY t.name), '{}')
            FROM topic_definitions t
           WHERE t.name = ANY (_g.topics || coalesce(_topics, '{}'))),
         protocol_type = _type
   WHERE g.name = _g.name
  RETURNING g.* INTO STRICT _g;
  RETURN _g;
END
$$;

-- restore_group_topic: subscribes a group to a topic whose offsets it has lost, so that they can be set again.
--
-- Tables:    as restorable_group(), ensure_queue() and add_group_topics().
--
-- A deleted group is registered again, as a queue if it was one.
CREATE OR REPLACE FUNCTION pgcursus_internal.restore_group_topic(_group text, _topic text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _selector text;
BEGIN
  SELECT g.selector INTO _selector FROM restorable_group(_group, _topic) g;
  IF _selector = 'queue' THEN
    PERFORM ensure_queue(_group, ARRAY[_topic]);
  ELSIF FOUND THEN
    PERFORM add_group_topics(_group, ARRAY[_topic]);
  END IF;
END
$$;

-- restorable_group: returns the row of a group that restore_group_topic() would subscribe to a topic.
--
-- Returns:   no row if the group has the topic, has never had it, or is in use.
-- Tables:    lost_offsets, group_definitions, group_members, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.restorable_group(_group text, _topic text)
RETURNS SETOF pgcursus_internal.group_definitions
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY
  SELECT g.*
    FROM group_definitions g
   WHERE g.name = _group AND NOT (g.registered AND _topic = ANY (g.topics))
     AND NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = g.group_id)
     AND EXISTS (SELECT FROM lost_offsets l JOIN topic_definitions t USING (log_id) WHERE l.group_name = _group AND t.name = _topic);
END
$$;

-- group_topics: lists a group's topics in bytewise order, with their log IDs.
--
-- Tables:    group_definitions, topic_definitions (read).
--
-- Brokers use it for authorization: access to a group requires read access to all its topics.
CREATE OR REPLACE FUNCTION pgcursus_internal.group_topics(_group text)
RETURNS TABLE (topic text, log_id bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, t.log_id
    FROM group_definitions g
    JOIN topic_definitions t ON t.name = ANY (g.topics)
   WHERE g.name = _group AND g.registered
   ORDER BY t.name
$$;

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
       SET partition_counts[array_position(g.topics, _topic)] = _partition_count,
           added_partitions = CASE WHEN g.selector IN ('members', 'queue') THEN g.added_partitions
                                   ELSE jsonb_build_object(_log_id, _first) || g.added_partitions END
     WHERE g.name = _name;
    PERFORM FROM group_members m WHERE m.group_id = _current.group_id AND _current.selector <> 'members';
    IF FOUND THEN
      PERFORM rebalance_group(_name);
    END IF;
  END LOOP;
END
$$;

-- group_in_use: returns the first group that has members and a broker-side assignment on a topic, or NULL.
--
-- Tables:    group_definitions, group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_in_use(_topic text)
RETURNS text
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT g.name
    FROM group_definitions g
   WHERE g.registered AND g.topics @> ARRAY[_topic] AND g.selector NOT IN ('members', 'queue')
     AND EXISTS (SELECT FROM group_members m WHERE m.group_id = g.group_id)
   ORDER BY g.name
   LIMIT 1
$$;

-- retire_groups: removes a locked topic that is being deleted or truncated from its groups.
--
-- Arguments: _topic; _is_deleted  false: it is being truncated.
-- Errors:    serialization_failure.
-- Tables:    group_definitions (written), group_members, offset_commits, topic_definitions (read).
--
-- The caller has checked group_in_use(). A group is unregistered only if the topic is all that it has, and if it is
-- neither a classic group nor a queue with members. A queue keeps a truncated topic. Offsets and queue state are removed with the log.
CREATE OR REPLACE FUNCTION pgcursus_internal.retire_groups(_topic text, _is_deleted boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _name    text;
  _current group_definitions;
  _others  text[];  -- the other topics that the group subscribes to or has offsets for
BEGIN
  FOR _name IN
    SELECT g.name FROM group_definitions g
     WHERE g.registered AND g.topics @> ARRAY[_topic]
     ORDER BY g.name
  LOOP
    _current := lock_group(_name);
    -- The new records must wait for such a group, instead of being removed or offloaded before its next call; see local_readers().
    CONTINUE WHEN NOT _is_deleted
              AND (_current.selector = 'queue'
                   OR _current.kept_until = 'infinity' AND (SELECT t.is_tiered FROM topic_definitions t WHERE t.name = _topic));
    _others := array_remove(_current.topics, _topic);
    IF _others = '{}' THEN  -- a CRS2 member may have narrowed the subscription of a classic group
      _others := ARRAY(SELECT t.name FROM topic_definitions t
                        WHERE t.name <> _topic
                          AND t.log_id IN (SELECT o.log_id FROM offset_commits o WHERE o.group_id = _current.group_id));
    END IF;
    IF _others = '{}' AND _current.selector <> 'members'
       AND NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = _current.group_id) THEN
      PERFORM retire_group(_name);
    ELSIF _is_deleted THEN
      UPDATE group_definitions g
         SET (topics, partition_counts) = (
               SELECT coalesce(array_agg(t.name ORDER BY t.name), '{}'),
                      coalesce(array_agg(t.partition_count ORDER BY t.name), '{}')
                 FROM topic_definitions t
                WHERE t.name = ANY (_others)),
             selector = CASE WHEN g.selector = 'topic' THEN 'members' ELSE g.selector END,
             selector_text = CASE WHEN g.selector = 'topic' THEN '' ELSE g.selector_text END,
             has_lost_topic = g.selector IN ('topics', 'pattern')
       WHERE g.name = _name;
      PERFORM notify_brokers('control', 'group ' || _name);
    END IF;
  END LOOP;
END
$$;
