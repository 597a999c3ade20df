-- truncate_topic: removes all records of a topic and keeps its definition.
--
-- Arguments: _topic, _expected_revision.
-- Returns:   as topic_definition().
-- Errors:    PC001 topic_in_use {topic, reason}, topic_not_found {topic},
--            topic_revision_conflict {topic, expected, reason}; lock_not_available: try again.
-- Tables:    topic_definitions, partition_states (read, written), and as the functions it calls.
--
-- The topic gets a new log, whose partitions start at offset 0 in the next leader epoch. Locking is as in
-- delete_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.truncate_topic(_topic text, _expected_revision numeric)
RETURNS SETOF pgcursus_internal.topic_description
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _current pgcursus_internal.topic_definitions := lock_topic(_topic);
  _log_id  bigint;
BEGIN
  PERFORM check_topic_unused(_topic, _current.log_id);
  IF _current.topic_id IS NULL THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  END IF;
  IF _current.revision <> _expected_revision THEN
    PERFORM raise_error('topic_revision_conflict', jsonb_build_object(
      'topic', _topic, 'expected', _expected_revision,
      'reason', format('current revision %s, expected %s', _current.revision, _expected_revision)));
  END IF;

  PERFORM lock_log(_current.log_id, _current.partition_count);
  PERFORM check_topic_unused(_topic, _current.log_id);
  PERFORM abandon_log(_current, _is_deleted => false);
  _log_id := nextval('log_ids');
  INSERT INTO partition_states (log_id, partition, leader_epoch, first_epoch, preferred_broker)
  SELECT _log_id, p.partition, p.leader_epoch + 1, log_epoch() + p.leader_epoch + 1, p.preferred_broker
    FROM partition_states p
   WHERE p.log_id = _current.log_id;
  UPDATE topic_definitions t
     SET (log_id, log_salt, revision, lifecycle_epoch) = (_log_id, DEFAULT, t.revision + 1, t.lifecycle_epoch + 1)
   WHERE t.topic_id = _current.topic_id;
  PERFORM audit('truncate_topic', 'topic', _topic);
  RETURN QUERY SELECT d.* FROM topic_definition(_topic) d;
END
$$;
