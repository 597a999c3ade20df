-- settle_dead_letters_as: implements redrive() and discard() for the role that _ticket proves; see verified_caller().
--
-- Arguments: _action, _ids  as in settle_dead_letters().
CREATE OR REPLACE FUNCTION pgcursus_internal.settle_dead_letters_as(
  _ticket text, _name text, _topic_name text, _action text, _ids bigint[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _caller  CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _topic   CONSTANT pgcursus_internal.topic_definitions := worker_topic(_caller, _name, _topic_name);
  _group   pgcursus_internal.group_definitions;
  _letters pgcursus_internal.topic_definitions;
  _result  pg_catalog.record;
BEGIN
  IF _action IS NULL OR _action NOT IN ('redrive', 'discard') THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = format('invalid action "%s"', _action);
  ELSIF _topic.is_packed THEN
    PERFORM fail_packed_queue(_topic.name);
  END IF;
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_name));
  SELECT g.* INTO _group
    FROM group_definitions g
   WHERE g.name = _name AND g.registered AND g.selector = 'queue' AND _topic.name = ANY (g.topics);
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('group "%s" is not a work queue of topic "%s"', _name, _topic.name),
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
  _result := settle_dead_letters(_group, _topic, _letters.log_id, _action, _ids, NULL, NULL, may_publish(_caller, _topic));
  IF _result.skipped > 0 THEN
    RAISE WARNING '% dead letters of group "%" remain in topic "%"', _result.skipped, _group.name, _letters.name
      USING DETAIL = 'The queue has not settled their offsets since it was rewound or its topic was re-created, '
                     'their jobs were cancelled, or a client has written them to the dead-letter topic.';
  END IF;
  RETURN _result.settled;
END
$$;
