-- The names and values of topic settings and configs.
--
-- Problem
--   Clients send Kafka's configs, the names that CRS2 uses for some of them, and settings that Kafka does not have.
--   Tools also copy configs that have no effect here. Each value must be accepted or rejected as Kafka would, whichever
--   protocol has delivered it.
--
-- Design
--   topic_config_rules() lists every config with its type, range, default and effect. parse_topic_settings() splits a
--   request into columns of topic_definitions, which topic_field_value() validates, and configs, which
--   topic_config_value() validates. It converts aliases such as retention_hours to Kafka's names. topic/validation.sql
--   checks the combinations.
--
-- Invariants
--   * topic_definitions.configs has only strings, and no aliases. The generated columns of that table cast the strings,
--     so topic_config_value() must reject whatever those casts would.
--   * tools/generate-topic-configs builds the brokers' table from the source of topic_config_rules(), so each row
--     starts on a line of its own.
--   * No name in read_acl or write_acl contains a comma (topic_field_value()), because brokers receive those lists
--     separated by commas.

-- parse_topic_settings: validates each value of a request to save_topic().
--
-- Arguments: as in save_topic(); _is_new  whether the topic is being created.
-- Returns:   fields   columns of topic_definitions with their new values;
--            configs  Kafka's config names with strings, or with null to remove one.
-- Errors:    as topic_field_value() and topic_config_value().
CREATE OR REPLACE FUNCTION pgcursus_internal.parse_topic_settings(
  _topic text, _settings jsonb, _configs jsonb, _is_new boolean, _keeps_unknown boolean, OUT fields jsonb, OUT configs jsonb)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _fields  CONSTANT text[] := '{partitions,replication_factor,idempotent,event_sourcing,aggregate_replay,partitioner,
                                auth_policy,read_acl,write_acl}'::text[];
  _aliases CONSTANT text[] := '{cleanup_policy,retention_ms,retention_bytes,segment_ms,segment_bytes,segment_jitter_ms,
                                min_compaction_lag_ms,max_compaction_lag_ms,min_cleanable_dirty_ratio,delete_retention_ms}'::text[];
  _given   record;
  _name    text;
  _value   text;
BEGIN
  IF octet_length((_settings - _fields || _configs)::text) > 65536 THEN
    PERFORM reject_topic_setting('configs', 'configs must have a total size of at most 64 KiB');
  END IF;
  SELECT jsonb_strip_nulls(coalesce(jsonb_object_agg(CASE s.key WHEN 'partitions' THEN 'partition_count' ELSE s.key END,
                                                     topic_field_value(_topic, s.key, s.value)), '{}'))
    INTO fields
    FROM jsonb_each(_settings) s
   WHERE s.key = ANY (_fields);

  configs := '{}'::jsonb;
  FOR _given IN
    SELECT s.key COLLATE "C" AS key, s.value, s.key AS alias FROM jsonb_each(_settings - _fields) s
     UNION ALL
    SELECT c.key, c.value, NULL FROM jsonb_each(_configs) c
     ORDER BY 1
  LOOP
    _name := CASE WHEN _given.alias = ANY (_aliases) THEN replace(_given.alias, '_', '.')
                  WHEN _given.alias = 'retention_hours' THEN 'retention.ms'
                  WHEN _given.alias = 'min_in_sync_replicas' THEN 'min.insync.replicas'
                  ELSE _given.key END;
    IF configs ? _name THEN
      PERFORM reject_topic_setting(_name, 'duplicate topic config "%s"', _name);
    END IF;
    -- As in IncrementalAlterConfigs, an unknown config that was set through another protocol can be removed.
    _value := topic_config_value(_name, _given.value, _keeps_unknown OR (_given.value = 'null' AND NOT _is_new));
    -- These two have the meaning of CRS2.
    IF _given.alias IN ('retention_hours', 'retention_bytes') AND _value = '0' THEN
      _value := NULL;
    ELSIF _given.alias = 'retention_hours' AND _value <> '-1' THEN
      _value := (_value::numeric * 3600000)::text;
    END IF;
    configs := configs || jsonb_build_object(_name, _value);
  END LOOP;
END
$$;

-- topic_config_rules: the topic configs of Kafka 4, three of Kafka 3 that replication tools still copy, and pgcursus's own.
--
-- Returns:   one row per config:
--              effect   enforced; default_only: only the value in `choices` is accepted; storage_only: stored without effect;
--              type     boolean, string, int, long, double (a ratio) or list;
--              initial  Kafka's default. NULL: the config is described only if it is set;
--              minimum, maximum  the range of an integer; a NULL maximum is that of the type;
--              choices  the allowed values of a string or items of a list; NULL: any;
--              remark   the broker config that supplies the default (KIP-226), or the reason for default_only.
--
-- tools/generate-topic-configs makes the brokers' table from the rows, so each starts on a line of its own. `make docs`
-- makes docs/reference/topic-configs.md from them, where a comment describes the rows up to the next comment.
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_config_rules()
RETURNS TABLE (effect text, name text, type text, initial text, minimum int, maximum int, choices text, remark text)
LANGUAGE sql IMMUTABLE
AS $$
  SELECT 'enforced', * FROM (VALUES
    -- `delete` applies the retention limits, and `compact` keeps the newest record of each key. An empty list keeps
    -- every record.
    ('cleanup.policy', 'list', 'delete', NULL, NULL, 'delete,compact', 'log.cleanup.policy'),
    -- A segment is removed when its last append and its highest record timestamp are both this old. -1 means no limit.
    ('retention.ms', 'long', '604800000', -1, NULL, NULL, 'log.retention.ms'),
    -- The oldest segment is removed if the partition still has this many bytes of records without it. -1 means no
    -- limit.
    ('retention.bytes', 'long', '-1', -1, NULL, NULL, 'log.retention.bytes'),
    -- The age of its first record at which a segment is closed. Unless the topic sets it, a segment also closes after
    -- an eighth of `max_erasure_delay_ms`, and with the policy `delete` after the topic's own `retention.ms`.
    ('segment.ms', 'long', '604800000', 1, NULL, NULL, 'log.roll.ms'),
    -- A segment is closed up to this much earlier than `segment.ms`.
    ('segment.jitter.ms', 'long', '0', 0, NULL, NULL, NULL),
    -- The size at which a segment is closed. The minimum is that of Kafka 3.
    ('segment.bytes', 'int', '1073741824', 14, NULL, NULL, 'log.segment.bytes'),
    -- A segment with a younger record is not compacted.
    ('min.compaction.lag.ms', 'long', '0', 0, NULL, NULL, 'log.cleaner.min.compaction.lag.ms'),
    -- A record this old closes its segment and starts compaction, whatever the dirty ratio.
    ('max.compaction.lag.ms', 'long', '9223372036854775807', 1, NULL, NULL, 'log.cleaner.max.compaction.lag.ms'),
    -- Compaction starts when the share of cleanable bytes that have never been compacted exceeds this.
    ('min.cleanable.dirty.ratio', 'double', '0.5', NULL, NULL, NULL, 'log.cleaner.min.cleanable.ratio'),
    -- A tombstone stays at least this long after the values that it deletes were removed. The last record of a
    -- partition always stays.
    ('delete.retention.ms', 'long', '86400000', 0, NULL, NULL, 'log.cleaner.delete.retention.ms'),
    -- The copies that a durable write must have: `storage_copies` for the primary, and one for each synchronous
    -- standby.
    ('min.insync.replicas', 'int', '1', 1, NULL, NULL, 'min.insync.replicas'),
    -- Limits a batch from a Kafka, SRWV or REST producer, and each record from CRS2 and SQL. If neither the topic nor
    -- the broker sets it, the default applies only to Kafka producers.
    ('max.message.bytes', 'int', '1048588', 0, NULL, NULL, 'message.max.bytes'),
    -- Limits each record of a compressed Kafka batch.
    ('max.decompressed.message.bytes', 'int', '2147483639', 1, 2147483639, NULL, 'max.decompressed.message.bytes'),
    -- The codec of the batches that Kafka consumers receive. A value other than `producer` recompresses new batches.
    ('compression.type', 'string', 'producer', NULL, NULL, 'producer,uncompressed,gzip,snappy,lz4,zstd',
     'compression.type'),
    -- The level at which the broker compresses with this codec.
    ('compression.gzip.level', 'int', '-1', -1, 9, NULL, 'compression.gzip.level'),
    ('compression.lz4.level', 'int', '9', 1, 17, NULL, 'compression.lz4.level'),
    ('compression.zstd.level', 'int', '3', -131072, 22, NULL, 'compression.zstd.level'),
    -- `LogAppendTime` replaces the timestamps of records from every interface.
    ('message.timestamp.type', 'string', 'CreateTime', NULL, NULL, 'CreateTime,LogAppendTime',
     'log.message.timestamp.type'),
    -- How far a timestamp from a Kafka or REST producer may be ahead of the broker's clock. For other producers, it
    -- limits how long a future timestamp can delay retention.
    ('message.timestamp.after.max.ms', 'long', '3600000', 0, NULL, NULL, 'log.message.timestamp.after.max.ms'),
    -- How far a timestamp from a Kafka or REST producer may be behind the broker's clock.
    ('message.timestamp.before.max.ms', 'long', '9223372036854775807', 0, NULL, NULL,
     'log.message.timestamp.before.max.ms'),
    -- Uploads each closed segment to tiered storage (KIP-405). The configs `local.*` and `remote.*` apply only with it.
    -- A compacted, event-sourced or dead-letter topic cannot have it.
    ('remote.storage.enable', 'boolean', 'false', NULL, NULL, NULL, NULL),
    -- Uploaded records beyond this limit are removed from PostgreSQL. With -2, they stay in both tiers.
    ('local.retention.ms', 'long', '-2', -2, NULL, NULL, 'log.local.retention.ms'),
    ('local.retention.bytes', 'long', '-2', -2, NULL, NULL, 'log.local.retention.bytes'),
    -- Delays an upload until the segment has this age, or this many bytes after it (KIP-1241). -1 means the local
    -- limit. If either config is 0, there is no delay.
    ('remote.copy.lag.ms', 'long', '0', -1, NULL, NULL, 'log.remote.copy.lag.ms'),
    ('remote.copy.lag.bytes', 'long', '-1', -1, NULL, NULL, 'log.remote.copy.lag.bytes'),
    -- Stops uploads and keeps the history (KIP-950).
    ('remote.log.copy.disable', 'boolean', 'false', NULL, NULL, NULL, NULL),
    -- Must be true to turn off `remote.storage.enable`, which deletes the history.
    ('remote.log.delete.on.disable', 'boolean', 'false', NULL, NULL, NULL, NULL),
    -- The queues and share groups that may use the topic. Without it, any may.
    ('pgcursus.declared.queues', 'list', NULL, NULL, NULL, NULL, NULL),
    -- `packed` stores each batch as one value in Kafka's format, and `arrays`, the default, as arrays of keys and
    -- payloads. It can be set only when the topic is created.
    ('pgcursus.storage.format', 'string', NULL, NULL, NULL, 'arrays,packed', NULL)
  ) c
  UNION ALL
  SELECT 'default_only', * FROM (VALUES
    -- Dead letters always go to `TOPIC.dlq`.
    ('errors.deadletterqueue.group.enable', 'boolean', 'false', 0, NULL::int, 'false',
     'share groups always write dead letters to TOPIC.dlq'),
    -- Kafka 4 has replaced it with `message.timestamp.before.max.ms` and `message.timestamp.after.max.ms`.
    ('message.timestamp.difference.max.ms', 'long', NULL, 0, NULL, '9223372036854775807',
     'use message.timestamp.before.max.ms and message.timestamp.after.max.ms')
  ) c
  UNION ALL
  SELECT 'storage_only', * FROM (VALUES
    -- Every append is flushed before it is acknowledged, which satisfies any value.
    ('flush.messages', 'long', '9223372036854775807', 1, NULL::int, NULL, 'log.flush.interval.messages'),
    ('flush.ms', 'long', '9223372036854775807', 0, NULL, NULL, NULL),
    -- PostgreSQL decides how records are stored.
    ('segment.index.bytes', 'int', '10485760', 4, NULL, NULL, 'log.index.size.max.bytes'),
    ('index.interval.bytes', 'int', '4096', 0, NULL, NULL, 'log.index.interval.bytes'),
    ('file.delete.delay.ms', 'long', '60000', 0, NULL, NULL, 'log.segment.delete.delay.ms'),
    ('preallocate', 'boolean', 'false', NULL, NULL, NULL, 'log.preallocate'),
    ('message.format.version', 'string', NULL, NULL, NULL, NULL, NULL),
    ('message.downconversion.enable', 'boolean', NULL, NULL, NULL, NULL, NULL),
    -- PostgreSQL handles replication and failover.
    ('unclean.leader.election.enable', 'boolean', 'false', NULL, NULL, NULL, 'unclean.leader.election.enable'),
    ('leader.replication.throttled.replicas', 'list', '', NULL, NULL, NULL, NULL),
    ('follower.replication.throttled.replicas', 'list', '', NULL, NULL, NULL, NULL)
  ) c
$$;

-- topic_config_default: the default of a numeric topic config. The planner evaluates it once for a constant name.
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_config_default(_name text)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT r.initial::bigint FROM topic_config_rules() r WHERE r.name = _name
$$;

-- reject_topic_setting: rejects the value of a topic's setting or config.
--
-- Arguments: _name; _format, _values  the reason, as for format().
-- Errors:    PC001 invalid_topic_policy {field, reason}.
CREATE OR REPLACE FUNCTION pgcursus_internal.reject_topic_setting(
  _name text, _format text, VARIADIC _values text[] DEFAULT '{}')
RETURNS void
LANGUAGE sql STABLE
AS $$
  SELECT raise_error('invalid_topic_policy',
                     jsonb_build_object('field', left(_name, 249), 'reason', format(_format, VARIADIC _values)))
$$;

-- topic_config_value: validates the value of a topic config, as Kafka parses it.
--
-- Arguments: _name; _given  a string, a number, a boolean, or an array for a list;
--            _keeps_unknown  accept a name that topic_config_rules() does not have.
-- Returns:   the text to store; NULL for JSON null, which removes a config of any name.
-- Errors:    as reject_topic_setting().
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_config_value(_name text, _given jsonb, _keeps_unknown boolean)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _spaces   CONSTANT text := E' \t\n\x0b\f\r';
  _value    text := btrim(_given #>> '{}', _spaces);
  _items    text[];
  _rule     record;
  _maximum  bigint;
  _is_valid boolean;
  _expected text;
BEGIN
  SELECT r.* INTO _rule FROM topic_config_rules() r WHERE r.name = _name;
  IF NOT FOUND AND NOT _keeps_unknown THEN
    PERFORM reject_topic_setting(_name, 'unrecognized topic config "%s"', left(_name, 249));
  ELSIF NOT FOUND OR _value IS NULL THEN
    RETURN _given #>> '{}';
  ELSIF jsonb_typeof(_given) = 'array' AND _rule.type = 'list' THEN
    _value := btrim(array_to_string(ARRAY(SELECT jsonb_array_elements_text(_given)), ',', ''), _spaces);
  ELSIF jsonb_typeof(_given) IN ('array', 'object') THEN
    PERFORM reject_topic_setting(
      _name, 'invalid value for topic config "%s": expected a string, number or boolean, not an %s', _name,
      jsonb_typeof(_given));
  ELSIF octet_length(_value) > 31 AND _rule.type NOT IN ('string', 'list') THEN
    PERFORM reject_topic_setting(_name, 'invalid value for topic config "%s": it is too long', _name);
  END IF;

  CASE _rule.type
    WHEN 'boolean' THEN
      _is_valid := lower(_value COLLATE "C") IN ('true', 'false');
      _expected := 'true or false';
    WHEN 'string' THEN
      _is_valid := _rule.choices IS NULL OR _value = ANY (string_to_array(_rule.choices, ','));
      _expected := 'one of ' || _rule.choices;
    WHEN 'list' THEN
      _items := ARRAY(SELECT btrim(i.item, _spaces) FROM string_to_table(_value, ',') AS i (item));
      _is_valid := _items <@ string_to_array(_rule.choices, ',');
      _expected := 'a list of ' || _rule.choices;
      IF _name = 'pgcursus.declared.queues' THEN
        _is_valid := NOT EXISTS (SELECT FROM unnest(_items) i WHERE NOT is_group_name(i));
        _expected := 'a list of queue names';
      ELSIF _rule.choices IS NULL THEN  -- throttled replicas
        _is_valid := _value = '*' OR NOT EXISTS (SELECT FROM unnest(_items) i WHERE i !~ '^([0-9]+:[0-9]+)?$');
        _expected := '* or a list of PARTITION:BROKER';
      END IF;
    WHEN 'double' THEN
      _is_valid := substring(_value FROM '^[+-]?(?:[0-9]+[.]?[0-9]*|[.][0-9]+)(?:[eE][+-]?0*[0-9]{1,2})?$')::numeric
                   BETWEEN 0 AND 1;
      _expected := 'a number between 0 and 1';
    ELSE
      _maximum := coalesce(_rule.maximum, CASE _rule.type WHEN 'int' THEN 2147483647 ELSE 9223372036854775807 END);
      _is_valid := substring(_value FROM '^[+-]?[0-9]+$')::numeric BETWEEN _rule.minimum AND _maximum;
      _expected := format('an integer between %s and %s', _rule.minimum, _maximum);
      IF _name = 'compression.gzip.level' AND _value ~ '^[+-]?0+$' THEN
        _is_valid := false;
        _expected := '-1 or an integer between 1 and 9';
      END IF;
  END CASE;
  IF _is_valid IS NOT TRUE THEN
    PERFORM reject_topic_setting(_name, 'invalid value "%s" for topic config "%s": expected %s',
                                 CASE WHEN octet_length(_value) > 100 THEN '...' ELSE _value END, _name, _expected);
  ELSIF _rule.effect = 'default_only' AND lower(_value COLLATE "C") <> _rule.choices THEN
    PERFORM reject_topic_setting(_name, 'unsupported value "%s" for topic config "%s": %s', _value, _name, _rule.remark);
  END IF;
  RETURN CASE WHEN _rule.type IN ('int', 'long', 'double') THEN _value::numeric::text ELSE _value END;
END
$$;

-- topic_field_value (private): validates a setting of a topic that is not a config.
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
