-- redrive: returns a queue's dead letters to that queue, and to no other group.
--
-- Arguments: "group"  the queue's name; topic  the source topic, whose dead letters are in TOPIC.dlq.
-- Returns:   the number of jobs returned. They keep their partition, offset and content, and start again at attempt 1.
-- Example:   SELECT pgcursus.redrive('mailers', 'mails');
-- Errors:    as take(); undefined_object if the group is not a queue of the topic; insufficient_privilege if the role
--            may not read the dead-letter topic.
-- Tables:    redriven_records, redrive_progress, queue_deliveries (written), record_batches (read).
--
-- Each dead letter is returned once, even by concurrent calls, and even if the source topic no longer has the record.
-- Workers receive no jobs of the topic until the caller commits. If the queue was rewound or the topic re-created, a
-- dead letter is left in place, with a warning, until the queue has settled its offset. A record that a client has
-- written to the dead-letter topic is never returned.
CREATE OR REPLACE FUNCTION pgcursus.redrive("group" text, topic text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
  _topic   CONSTANT topic_definitions := worker_topic(redrive.topic);
  _group   group_definitions;
  _letters topic_definitions;
  _done    int8multirange;
  _skipped int8multirange := int8multirange();
  _count   bigint := 0::bigint;
  _range   int8range;
  _from    bigint;
  _seen    record;
  _step    record;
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
    RETURN _count;
  END IF;
  PERFORM readable_topic(_letters.name, NULL);
  -- These locks also serialize concurrent calls.
  PERFORM pg_advisory_xact_lock(consumer_lock_key(_group.group_id, _topic.log_id, n))
     FROM generate_series(0, _topic.partition_count - 1) n;

  _done := coalesce((SELECT p.offsets FROM redrive_progress p WHERE p.log_id = _letters.log_id AND p.group_name = _group.name), '{}');
  FOR _range IN SELECT unnest(int8multirange(int8range(0, t.committed_limit)) - _done) FROM partition_tail(_letters.log_id, 0) t LOOP
    _from := lower(_range);
    WHILE _from < upper(_range) LOOP
      _seen := visible_offsets(_letters.log_id, 0, _from, upper(_range), 1000, 16777216);
      EXIT WHEN _seen.next_offset <= _from;  -- an open transaction
      _step := redrive_records(_group, _topic, _letters.log_id, _seen.offsets);
      _count := _count + _step.redriven;
      _skipped := _skipped + _step.skipped;
      _done := _done + int8multirange(int8range(_from, _seen.next_offset));
      _from := _seen.next_offset;
    END LOOP;
  END LOOP;
  INSERT INTO redrive_progress VALUES (_letters.log_id, _group.name, _done - _skipped)
      ON CONFLICT (log_id, group_name) DO UPDATE SET offsets = excluded.offsets;
  IF NOT isempty(_skipped) THEN
    RAISE WARNING '% dead letters of group "%" remain in topic "%"', count_offsets(_skipped), _group.name, _letters.name
      USING DETAIL = 'The queue has not settled their offsets since it was rewound or its topic was re-created, '
                     'or a client has written them to the dead-letter topic.';
  END IF;
  IF _count > 0 THEN
    PERFORM audit('redrive', 'group', _group.name, jsonb_build_object('topic', _topic.name, 'records', _count));
    PERFORM notify_brokers('control', 'group ' || _group.name);  -- wake waiting share consumers
  END IF;
  RETURN _count;
END
$$;
