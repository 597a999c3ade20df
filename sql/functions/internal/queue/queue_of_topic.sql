-- queue_of_topic: returns the queue that a call about one of a topic's jobs names, without locking it.
--
-- Returns:   NULL if the topic has no queue yet, so that an application can ask before its first worker has started.
-- Errors:    undefined_object if the topic has only other queues, or the name is a consumer group's; as
--            fail_packed_queue().
-- Tables:    group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_of_topic(_group text, _topic pgcursus_internal.topic_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found group_definitions;
BEGIN
  SELECT g.* INTO _found FROM group_definitions g WHERE g.name = _group AND g.registered;
  IF _found.selector = 'queue' AND _topic.name = ANY (_found.topics) THEN
    RETURN _found;
  ELSIF _topic.is_packed THEN
    PERFORM fail_packed_queue(_topic.name);
  ELSIF _found.selector <> 'queue'
        OR EXISTS (SELECT FROM group_definitions g WHERE g.registered AND g.selector = 'queue' AND _topic.name = ANY (g.topics)) THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('group "%s" is not a work queue of topic "%s"', _group, _topic.name),
      HINT = 'The view queues lists them. To add one, call configure_queue() with the topic.';
  END IF;
  RETURN NULL;
END
$$;
