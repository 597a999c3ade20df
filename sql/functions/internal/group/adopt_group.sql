-- adopt_group: converts a locked, empty classic group to one with broker-side assignment.
--
-- Errors:    PC001 no_member_id {reason} if it has members; group_differs {reason} if it is a work queue.
-- Tables:    group_members, topic_definitions (read), group_definitions (written).
--
-- The offsets and generation are kept, so an application can switch protocols with a restart.
CREATE OR REPLACE FUNCTION pgcursus_internal.adopt_group(
  _group pgcursus_internal.group_definitions, _selector text, _selector_text text, _topics text[])
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF _group.selector = 'queue' THEN
    PERFORM raise_error('group_differs', jsonb_build_object('reason', format(
      'group "%s" is a work queue: choose another name', _group.name)));
  ELSIF EXISTS (SELECT FROM group_members m WHERE m.group_id = _group.group_id) THEN
    PERFORM raise_error('no_member_id', jsonb_build_object('reason', format(
      'group %s has active members that use the %s group protocol', _group.name, coalesce(_group.group_type, 'classic'))));
  END IF;
  UPDATE group_definitions g
     SET selector = _selector, selector_text = _selector_text, topics = _topics,
         partition_counts = (SELECT array_agg(t.partition_count ORDER BY t.name)
                               FROM topic_definitions t
                              WHERE t.name = ANY (_topics)),
         member_format = NULL, protocol_type = NULL, protocol = NULL, leader_id = NULL, emptied_at = NULL,
         group_type = NULL, has_lost_topic = false
   WHERE g.name = _group.name
  RETURNING g.* INTO STRICT _group;
  RETURN _group;
END
$$;
