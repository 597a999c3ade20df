-- save_topic: creates or alters a topic from a settings object, for the console and the SQL API.
--
-- Arguments: _is_new    true: the topic must not exist; false: it must exist;
--            _settings  partitions, partitioner, auth_policy, read_acl, write_acl, and the topic configs of
--              parse_topic_configs(). null restores the default, and omitted keys are unchanged;
--            the remaining arguments are as in upsert_topic().
-- Errors:    PC001 topic_exists {topic}, topic_not_found {topic}, topic_rejected {topic, reason},
--            invalid_topic_policy {reason}, and as upsert_topic() and set_topic_configs().
-- Tables:    as upsert_topic() and set_topic_configs().
CREATE OR REPLACE FUNCTION pgcursus_internal.save_topic(
  _topic text, _is_new boolean, _settings jsonb, _default_replication_factor int, _default_cleanup_policy text,
  _max_topics bigint, _max_partitions_per_topic bigint, _max_partitions bigint, _default_partitions int)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _partitions  CONSTANT text := _settings ->> 'partitions';
  _partitioner CONSTANT text := topic_choice_setting(_settings, 'partitioner', '{murmur2,hash_key,round_robin}');
  _auth_policy CONSTANT text := topic_choice_setting(_settings, 'auth_policy', '{open,deny_write,deny_read,acl}');
  _read_acl    CONSTANT text[] := topic_acl_setting(_settings, 'read_acl');
  _write_acl   CONSTANT text[] := topic_acl_setting(_settings, 'write_acl');
  _parsed      record;
BEGIN
  SELECT p.* INTO _parsed
    FROM parse_topic_configs(_settings - '{partitions,partitioner,auth_policy,read_acl,write_acl}'::text[], _is_new) p;
  IF _topic !~ '^[A-Za-z0-9._=-]{1,249}$' OR _topic IN ('.', '..') THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object(
      'topic', _topic, 'reason', 'a topic name must have 1 to 249 characters from A-Z a-z 0-9 . _ - ='));
  ELSIF _partitions !~ '^[1-9][0-9]{0,8}$' THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _topic, 'reason', format(
      'invalid number of partitions %s: expected an integer between 1 and %s', left(_partitions, 100),
      least(_max_partitions_per_topic, 65536))));
  END IF;

  PERFORM pg_advisory_xact_lock(partition_lock_key(0, 0));  -- as in upsert_topic()
  -- The row lock keeps a concurrent deletion from turning a change into a creation.
  PERFORM FROM topic_definitions t WHERE t.name = _topic FOR NO KEY UPDATE;
  IF FOUND = _is_new THEN
    PERFORM raise_error(CASE WHEN _is_new THEN 'topic_exists' ELSE 'topic_not_found' END, jsonb_build_object('topic', _topic));
  END IF;
  PERFORM FROM upsert_topic(
    _topic, _partitions::int, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, _partitioner, _auth_policy, _read_acl,
    _write_acl, _default_replication_factor, _default_cleanup_policy, _max_topics, _max_partitions_per_topic,
    _max_partitions, _default_partitions, 'murmur2');
  IF _is_new THEN
    PERFORM init_topic_configs(_topic, _parsed.columns, _parsed.configs, _default_cleanup_policy);
  ELSE
    PERFORM set_topic_configs(_topic, _parsed.columns, _parsed.configs, _default_cleanup_policy, false, false);
  END IF;
END
$$;
