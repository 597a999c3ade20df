-- register_group: idempotently registers a consumer group.
--
-- Arguments: _selector  'topic', 'topics' or 'pattern'; _selector_text  its value; _allowed  as in resolve_subscription().
-- Returns:   the group's topics, comma-separated in bytewise order.
-- Errors:    PC001 as resolve_subscription() and adopt_group(); group_differs {reason} when the group is
--            registered differently; serialization_failure.
-- Tables:    group_definitions (written), topic_definitions (locked).
--
-- After one of its topics was deleted, a group accepts any subscription once, as if it had been deleted too. It keeps its
-- offsets.
CREATE OR REPLACE FUNCTION pgcursus_internal.register_group(
  _group text, _selector text, _selector_text text, _allowed text[] DEFAULT NULL)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _current pgcursus_internal.group_definitions;
  _topics  pg_catalog.text[];
BEGIN
  _topics := resolve_subscription(_group, _selector, _selector_text, _allowed);
  _current := lock_group(_group);
  IF _current.registered IS NOT TRUE THEN
    _current := store_group(_current, _group, _selector, _selector_text, _topics);
  ELSIF _current.selector IN ('members', 'queue') THEN
    PERFORM adopt_group(_current, _selector, _selector_text, _topics);
  ELSIF _current.has_lost_topic THEN
    UPDATE group_definitions g
       SET (selector, selector_text, topics, has_lost_topic) = (_selector, _selector_text, _topics, false),
           partition_counts = ARRAY(SELECT t.partition_count FROM topic_definitions t WHERE t.name = ANY (_topics) ORDER BY t.name)
     WHERE g.name = _group;
    IF EXISTS (SELECT FROM group_members m WHERE m.group_id = _current.group_id) THEN
      PERFORM rebalance_group(_group);
    END IF;
  ELSIF _current.selector <> _selector OR _current.topics <> _topics
        OR (_selector = 'pattern' AND _current.selector_text <> _selector_text) THEN
    PERFORM raise_error('group_differs', jsonb_build_object('reason', format(
      'group %s is already registered with %s %s', _group, _current.selector, _current.selector_text)));
  END IF;
  RETURN array_to_string(_topics, ',');
END
$$;
