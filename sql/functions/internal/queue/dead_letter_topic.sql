-- dead_letter_topic: returns the log ID of a topic's dead-letter topic, creating it if necessary.
--
-- Returns:   NULL if the source topic no longer exists.
-- Tables:    topic_definitions, acl_entries (read, written), partition_states (written).
--
-- The name is the source's plus _suffix, shortened with a hash if necessary. The topic has one partition and a week of
-- retention. It inherits the source's access rules, so that failed records do not become public.
--
-- It does not take upsert_topic()'s global lock, because a worker's transaction may be long.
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
  _name := CASE WHEN length(_topic.name || _suffix) <= 249 THEN _topic.name
                ELSE left(_topic.name, 216 - length(_suffix)) || '-' || md5(_topic.name) END || _suffix;
  SELECT t.log_id INTO _found FROM topic_definitions t WHERE t.name = _name;
  IF FOUND OR _name IS NULL THEN
    RETURN _found;
  END IF;
  INSERT INTO topic_definitions AS t (
    name, log_id, partition_count, replication_factor, idempotent, event_sourcing, aggregate_replay, cleanup_policy,
    retention_hours, retention_bytes, partitioner, auth_policy, read_acl, write_acl)
  VALUES (_name, nextval('log_ids'), 1, _topic.replication_factor, false, false, false, 'delete', 168, 0, 'hash_key',
          _topic.auth_policy, _topic.read_acl, _topic.write_acl)
      ON CONFLICT DO NOTHING
  RETURNING t.log_id INTO _found;
  IF NOT FOUND THEN  -- created concurrently
    RETURN (SELECT t.log_id FROM topic_definitions t WHERE t.name = _name);
  END IF;
  INSERT INTO partition_states (log_id, partition) VALUES (_found, 0);
  PERFORM audit('create_topic', 'topic', _name, jsonb_build_object('dead_letters_of', _topic.name));
  PERFORM notify_brokers('control', 'topic ' || _name);
  PERFORM add_acl_entries(array_agg(a.resource_type), array_agg(_name), array_agg(a.pattern_type),
                          array_agg(a.principal), array_agg(a.host), array_agg(a.operation), array_agg(a.permission))
     FROM acl_entries a
    WHERE a.resource_type = 'topic' AND a.pattern_type = 'literal' AND a.resource_name = _topic.name;
  RETURN _found;
END
$$;
