-- delete_topic: deletes a topic, its records and its schedules.
--
-- Arguments: _topic; _if_exists  do not fail if it does not exist.
-- Returns:   whether it existed.
-- Errors:    PC001 topic_not_found {topic}, topic_in_use {topic, reason};
--            lock_not_available: try again.
-- Tables:    topic_definitions, schedule_definitions (written), and as the functions it calls.
--
-- Runs at READ COMMITTED (lock_topic()). Usage is also checked before lock_log(), so that a rejected request does not
-- block producers.
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_topic(_topic text, _if_exists boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _current   pgcursus_internal.topic_definitions := lock_topic(_topic);
  _outboxes  CONSTANT pg_catalog.oid[] := working_outboxes();
  _schedules pg_catalog.text[];
BEGIN
  IF _current.topic_id IS NULL AND NOT _if_exists THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  END IF;
  PERFORM check_topic_unused(_topic, _current.log_id);
  IF _current.topic_id IS NULL THEN
    RETURN false;
  END IF;

  PERFORM lock_log(_current.log_id, _current.partition_count);
  PERFORM check_topic_unused(_topic, _current.log_id);
  _schedules := (SELECT array_agg(s.name ORDER BY s.name) FROM schedule_definitions s WHERE s.topic_id = _current.topic_id);
  DELETE FROM topic_definitions t WHERE t.topic_id = _current.topic_id;
  UPDATE topic_definitions t
     SET deleted_source = jsonb_build_object('name', _topic, 'auth_policy', _current.auth_policy, 'read_acl', _current.read_acl)
   WHERE t.name IN (dead_letter_topic_name(_topic, '.dlq'), dead_letter_topic_name(_topic, '.DLQ'));
  PERFORM check_outboxes_work(_outboxes);
  PERFORM abandon_log(_current, _is_deleted => true);
  PERFORM audit('delete_topic', 'topic', _topic,
                jsonb_strip_nulls(jsonb_build_object('partition_count', _current.partition_count, 'schedules', _schedules)));
  RETURN true;
END
$$;
