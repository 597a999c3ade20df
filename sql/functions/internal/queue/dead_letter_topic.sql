-- dead_letter_topic: returns the log ID of a topic's dead-letter topic, creating it if necessary.
--
-- Returns:   NULL if the source topic no longer exists or is itself a dead-letter topic.
-- Errors:    as check_topic_limits(), charge_principal() and inherit_acl_entries().
-- Tables:    topic_definitions (read, written), partition_states (written), broker_limits (read).
--
-- The topic has one partition and a week of retention. It inherits the source's access rules, so that failed records do
-- not become public.
--
-- It does not take upsert_topic()'s global lock, because a worker's transaction may be long. The limits therefore do
-- not count topics that open transactions are creating.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_topic(_log_id bigint, _suffix text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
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
  INSERT INTO topic_definitions AS t (
    name, log_id, partition_count, replication_factor, idempotent, event_sourcing, aggregate_replay, cleanup_policy,
    retention_hours, retention_bytes, partitioner, auth_policy, read_acl, write_acl, created_by)
  VALUES (_name, nextval('log_ids'), 1, _topic.replication_factor, false, false, false, 'delete', 168, 0, 'murmur2',
          _topic.auth_policy, _topic.read_acl, _topic.write_acl, charge_principal('max_topics', format('topic "%s"', _name)))
      ON CONFLICT DO NOTHING
  RETURNING t.log_id INTO _found;
  IF NOT FOUND THEN  -- created concurrently
    RETURN (SELECT t.log_id FROM topic_definitions t WHERE t.name = _name);
  END IF;
  INSERT INTO partition_states (log_id, partition) VALUES (_found, 0);
  PERFORM audit('create_topic', 'topic', _name, jsonb_build_object('dead_letters_of', _topic.name));
  PERFORM notify_brokers('control', 'topic ' || _name);
  PERFORM inherit_acl_entries(_topic, _name);
  RETURN _found;
END
$$;
