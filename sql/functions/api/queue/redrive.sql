-- redrive: returns a queue's dead letters to that queue, and to no other group.
--
-- Arguments: "group"  the queue's name; topic  the source topic, whose dead letters are in TOPIC.dlq.
-- Returns:   the number of jobs returned. They keep their partition, offset and content, and start again at attempt 1.
-- Example:   SELECT pgcursus.redrive('mailers', 'mails');
-- Errors:    as take(); undefined_object if the group is not a queue of the topic; insufficient_privilege if the role
--            may not read the dead-letter topic.
-- Tables:    as redrive_queue().
--
-- Each dead letter is returned once, even by concurrent calls, and even if the source topic no longer has the record.
-- Workers receive no jobs of their partitions until the caller commits. If the queue was rewound or the topic re-created, a
-- dead letter is left in place, with a warning, until the queue has settled its offset. A record that a client has
-- written to the dead-letter topic is never returned.
CREATE OR REPLACE FUNCTION pgcursus.redrive("group" text, topic text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _topic   CONSTANT topic_definitions := worker_topic(redrive.topic);
  _group   group_definitions;
  _letters topic_definitions;
  _result  record;
BEGIN
  PERFORM check_group_name(redrive."group");
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(redrive."group"));
  SELECT g.* INTO _group
    FROM group_definitions g
   WHERE g.name = redrive."group" AND g.registered AND g.selector = 'queue' AND _topic.name = ANY (g.topics);
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('group "%s" is not a work queue of topic "%s"', redrive."group", _topic.name),
      HINT = 'Pass the source topic, not its dead-letter topic.';
  ELSIF topic_of_log(_topic.log_id) IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
      MESSAGE = format('topic "%s" was deleted or truncated concurrently', _topic.name), HINT = 'Retry the transaction.';
  END IF;
  PERFORM force_synchronous_commit();
  SELECT t.* INTO _letters FROM topic_definitions t WHERE t.name = dead_letter_topic_name(_topic.name, '.dlq');
  IF NOT FOUND THEN
    RETURN 0::bigint;
  END IF;
  PERFORM readable_topic(_letters.name, NULL);
  _result := redrive_queue(_group, _topic, _letters.log_id, NULL, NULL);
  IF _result.skipped > 0 THEN
    RAISE WARNING '% dead letters of group "%" remain in topic "%"', _result.skipped, _group.name, _letters.name
      USING DETAIL = 'The queue has not settled their offsets since it was rewound or its topic was re-created, '
                     'or a client has written them to the dead-letter topic.';
  END IF;
  RETURN _result.redriven;
END
$$;
