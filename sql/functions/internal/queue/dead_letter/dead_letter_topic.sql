-- dead_letter_topic: returns the log ID of a topic's dead-letter topic, creating it if necessary.
--
-- Returns:   NULL if the source topic no longer exists or is itself a dead-letter topic.
-- Errors:    as check_topic_limits(), charge_principal() and inherit_acl_entries().
-- Tables:    topic_definitions, broker_limits (read), and as insert_topic().
--
-- The topic has one partition and a week of retention. It starts with the source's access rules, and its readers must
-- also be able to read the source; see dead_letter_source().
--
-- It does not take save_topic()'s global lock, because a worker's transaction may be long. The limits therefore do
-- not count topics that open transactions are creating.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_topic(_log_id bigint, _suffix text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _topic topic_definitions;
  _name  text;
  _found bigint;
BEGIN
  SELECT t.* INTO _topic FROM topic_definitions t WHERE t.log_id = _log_id;
  _name := dead_letter_topic_name(_topic.name, _suffix);
  SELECT t.log_id INTO _found FROM topic_definitions t WHERE t.name = _name;
  IF FOUND OR _name IS NULL THEN
    RETURN _found;
  END IF;
  PERFORM check_topic_limits(_name, true, 1, 1, l.max_topics, 1, l.max_partitions) FROM broker_limits l;
  _found := (insert_topic(jsonb_populate_record(_topic, jsonb_build_object(
    'name', _name, 'partition_count', 1, 'idempotent', false, 'event_sourcing', false, 'aggregate_replay', false,
    'is_packed', false, 'cleanup_policy', 'delete', 'partitioner', 'murmur2',
    'configs', jsonb '{"retention.ms": "604800000"}')))).log_id;
  IF _found IS NULL THEN  -- created concurrently
    RETURN (SELECT t.log_id FROM topic_definitions t WHERE t.name = _name);
  END IF;
  PERFORM audit('create_topic', 'topic', _name, jsonb_build_object('dead_letters_of', _topic.name));
  PERFORM notify_brokers('control', 'topic ' || _name);
  PERFORM inherit_acl_entries(_topic, _name);
  RETURN _found;
END
$$;
