-- existing_queue: returns the row of a work queue, without locking it.
--
-- Arguments: _topic  a topic that the queue must consume, or NULL.
-- Errors:    PC001 group_not_found {group}, not_a_queue {group}, topic_not_assigned_to_group {group, topic}.
-- Tables:    group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.existing_queue(_group text, _topic text)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _g group_definitions;
BEGIN
  SELECT g.* INTO _g FROM group_definitions g WHERE g.name = _group AND g.registered;
  IF NOT FOUND THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  ELSIF _g.selector <> 'queue' THEN
    PERFORM raise_error('not_a_queue', jsonb_build_object('group', _group));
  ELSIF NOT _g.topics @> ARRAY[_topic] AND _topic IS NOT NULL THEN
    PERFORM raise_error('topic_not_assigned_to_group', jsonb_build_object('group', _group, 'topic', _topic));
  END IF;
  RETURN _g;
END
$$;
