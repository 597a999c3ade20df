-- restore_group_topic: subscribes a group to a topic whose offsets it has lost, so that they can be set again.
--
-- Tables:    lost_offsets, group_definitions, group_members (read), and as ensure_queue() and add_group_topics().
--
-- A deleted group is registered again, as a queue if it was one. It does nothing if the group has the topic, has never
-- had it, or is in use.
CREATE OR REPLACE FUNCTION pgcursus_internal.restore_group_topic(_group text, _topic text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _selector text;
BEGIN
  SELECT g.selector INTO _selector
    FROM group_definitions g
   WHERE g.name = _group AND NOT (g.registered AND _topic = ANY (g.topics))
     AND NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = g.group_id)
     AND EXISTS (SELECT FROM lost_offsets l JOIN topic_definitions t USING (log_id) WHERE l.group_name = _group AND t.name = _topic);
  IF _selector = 'queue' THEN
    PERFORM ensure_queue(_group, ARRAY[_topic]);
  ELSIF FOUND THEN
    PERFORM add_group_topics(_group, ARRAY[_topic]);
  END IF;
END
$$;
