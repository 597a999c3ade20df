-- topic_field_value: validates a setting of a topic that is not a config.
--
-- Returns:   the value for its column of topic_definitions. JSON null yields the default of a setting that can be
--            changed freely, and otherwise NULL.
-- Errors:    PC001 topic_rejected {topic, reason} for a number; as reject_topic_setting().
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_field_value(_topic text, _name text, _given jsonb)
RETURNS jsonb
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _text    CONSTANT text := _given #>> '{}';
  _choices CONSTANT text[] := CASE _name WHEN 'partitioner' THEN '{murmur2,hash_key,round_robin}'
                                         WHEN 'auth_policy' THEN '{open,deny_write,deny_read,acl}'
                                         ELSE '{false,true}' END::text[];
BEGIN
  IF _name IN ('partitions', 'replication_factor') THEN
    IF _text IS NOT NULL AND (substring(_text FROM '^[1-9][0-9]{0,9}$')::bigint <= 2147483647) IS NOT TRUE THEN
      PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _topic, 'reason', format(
        'invalid %s %s: expected a positive integer',
        CASE _name WHEN 'partitions' THEN 'number of partitions' ELSE 'replication factor' END, left(_text, 100))));
    END IF;
  ELSIF _name IN ('read_acl', 'write_acl') THEN
    -- Brokers receive the list separated by commas, so a name with one would grant access to other principals.
    IF jsonb_typeof(_given) NOT IN ('array', 'null')
       OR jsonb_path_exists(_given, 'strict $[*] ? (@.type() != "string" || @ == "" || @ like_regex ",")', silent => true) THEN
      PERFORM reject_topic_setting(
        _name, 'invalid value %s for topic setting "%s": expected an array of names without commas', left(_given::text, 100), _name);
    ELSIF (SELECT sum(octet_length(n) + 1) - 1 FROM jsonb_array_elements_text(nullif(_given, 'null')) n) > 65536 THEN
      PERFORM reject_topic_setting(
        _name, 'topic setting "%s" is too long: expected at most 64 KiB, with a comma between names', _name);
    END IF;
    RETURN coalesce(nullif(_given, 'null'), '[]');
  ELSIF _text <> ALL (_choices) THEN
    PERFORM reject_topic_setting(_name, 'invalid value "%s" for topic setting "%s": expected one of %s', left(_text, 100),
                                 _name, array_to_string(_choices, ', '));
  ELSIF _name IN ('partitioner', 'auth_policy') THEN
    RETURN to_jsonb(coalesce(_text, _choices[1]));
  END IF;
  RETURN nullif(_given, 'null');
END
$$;
