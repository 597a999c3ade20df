-- consumer_group_assign: computes the target assignment of a locked consumer group for its current epoch, and returns its row.
--
-- Tables:    group_assignments, group_definitions (written), group_members, topic_definitions (read).
--
-- The assignor is the one that most members prefer. The uniform assignor balances one pool at a time and repeats that
-- until no single partition can move to a subscriber with at least two partitions fewer, or _max_passes is reached.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_assign(_g pgcursus_internal.group_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _max_passes CONSTANT int := 10;
  _pool       record;
  _log_ids    bigint[] := '{}'::bigint[];
  _pool_count int := 0;
  _has_moved  boolean;
BEGIN
  SELECT coalesce(mode() WITHIN GROUP (ORDER BY m.server_assignor COLLATE "C" DESC), 'uniform') INTO _g.protocol
    FROM group_members m
   WHERE m.group_id = _g.group_id;
  _g.subscribed_topics := ARRAY(SELECT DISTINCT unnest(m.topics || m.regex_topics)
                                  FROM group_members m
                                 WHERE m.group_id = _g.group_id);
  -- Read first: a topic that changes during the assignment then causes another one.
  _g.metadata_hash := topic_metadata_hash(_g.subscribed_topics);

  FOR _pool IN SELECT * FROM consumer_group_pools(_g.group_id) LOOP
    _log_ids := _log_ids || _pool.log_ids;
    _pool_count := _pool_count + 1;
    INSERT INTO group_assignments (group_id, source_id, partition)
    SELECT _g.group_id, t.log_id, generate_series(0, t.partition_count - 1)
      FROM unnest(_pool.log_ids, _pool.partition_counts) AS t (log_id, partition_count)
        ON CONFLICT DO NOTHING;
    IF _g.protocol = 'range' THEN
      PERFORM consumer_group_assign_range(_g.group_id, _pool.members, _pool.log_ids, _pool.partition_counts);
    ELSE
      UPDATE group_assignments a SET target = NULL
       WHERE a.group_id = _g.group_id AND a.source_id = ANY (_pool.log_ids) AND a.target <> ALL (_pool.members);
    END IF;
  END LOOP;
  DELETE FROM group_assignments a WHERE a.group_id = _g.group_id AND a.owner IS NULL AND a.source_id <> ALL (_log_ids);
  UPDATE group_assignments a SET target = NULL WHERE a.group_id = _g.group_id AND a.source_id <> ALL (_log_ids);

  FOR _pass IN 1 .. CASE _g.protocol WHEN 'uniform' THEN _max_passes ELSE 0 END LOOP
    SELECT bool_or(consumer_group_assign_uniform(_g.group_id, p.members, p.log_ids,
                                                 (SELECT sum(n) FROM unnest(p.partition_counts) AS n)))
      INTO _has_moved
      FROM consumer_group_pools(_g.group_id) p;
    EXIT WHEN _pool_count <= 1 OR NOT _has_moved;
  END LOOP;

  UPDATE group_definitions g
     SET (assignment_epoch, protocol, subscribed_topics, metadata_hash, last_rebalance) =
         (g.generation, _g.protocol, _g.subscribed_topics, _g.metadata_hash, clock_timestamp())
   WHERE g.name = _g.name;
  RETURN classic_group_add_subscription(lock_group(_g.name), _g.subscribed_topics, 'consumer');
END
$$;
