-- redrive_as: implements redrive() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.redrive_as(_ticket text, "group" text, topic text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _caller  CONSTANT sql_caller := verified_caller(_ticket);
  _topic   CONSTANT topic_definitions := worker_topic(_caller, redrive_as."group", redrive_as.topic);
  _group   group_definitions;
  _letters topic_definitions;
  _result  record;
BEGIN
  IF _topic.is_packed THEN
    PERFORM fail_packed_queue(_topic.name);
  END IF;
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(redrive_as."group"));
  SELECT g.* INTO _group
    FROM group_definitions g
   WHERE g.name = redrive_as."group" AND g.registered AND g.selector = 'queue' AND _topic.name = ANY (g.topics);
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('group "%s" is not a work queue of topic "%s"', redrive_as."group", _topic.name),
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
  PERFORM readable_topic(_caller, 'fetch', _letters.name, NULL);
  _result := redrive_queue(_group, _topic, _letters.log_id, NULL, NULL);
  IF _result.skipped > 0 THEN
    RAISE WARNING '% dead letters of group "%" remain in topic "%"', _result.skipped, _group.name, _letters.name
      USING DETAIL = 'The queue has not settled their offsets since it was rewound or its topic was re-created, '
                     'or a client has written them to the dead-letter topic.';
  END IF;
  RETURN _result.redriven;
END
$$;
