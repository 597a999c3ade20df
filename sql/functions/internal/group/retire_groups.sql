-- retire_groups: removes a locked topic that is being deleted or truncated from its groups.
--
-- Arguments: _topic; _is_deleted  false: it is being truncated.
-- Errors:    serialization_failure.
-- Tables:    group_definitions (written), group_members, offset_commits, topic_definitions (read).
--
-- The caller has checked group_in_use(). A group is unregistered only if the topic is all that it has, and if it is
-- neither a classic group nor a queue with members. Offsets and queue state are removed with the log.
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
    -- The new records must wait for such a group, instead of being offloaded before its next call; see local_readers().
    CONTINUE WHEN NOT _is_deleted AND (_current.selector = 'queue' OR _current.kept_until = 'infinity')
              AND (SELECT t.is_tiered FROM topic_definitions t WHERE t.name = _topic);
    _others := array_remove(_current.topics, _topic);
    IF _others = '{}' THEN  -- a CRS2 member may have narrowed the subscription of a classic group
      _others := ARRAY(SELECT t.name FROM topic_definitions t
                        WHERE t.name <> _topic
                          AND t.log_id IN (SELECT o.log_id FROM offset_commits o WHERE o.group_id = _current.group_id));
    END IF;
    IF _others = '{}' AND _current.selector <> 'members'
       AND NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = _current.group_id) THEN
      PERFORM retire_group(_name);
    ELSIF _is_deleted OR _current.selector = 'queue' THEN  -- ensure_queue() adds a truncated topic again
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
