-- save_topic(): the values of configs, and one model for topics of every origin.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic('t', _replication_factor => 2, _retention_hours => 5) \g /dev/null
SELECT pg_temp.create_topic('e', _event_sourcing => true) \g /dev/null

CREATE FUNCTION pg_temp.set(_topic text, _configs jsonb, _mode text DEFAULT 'alter', _preview boolean DEFAULT false)
RETURNS void LANGUAGE sql AS $$
  SELECT save_topic(_topic, _mode, _configs => _configs, _keeps_unknown => true, _validate_only => _preview)
$$;
CREATE FUNCTION pg_temp.configs(_topic text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(c.name || '=' || c.value, ' ') FROM topic_configs(ARRAY[_topic]) c
$$;
CREATE FUNCTION pg_temp.rejection(_name text, _value text) RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.error_of(format('SELECT topic_config_value(%L, %L, false)', _name, to_jsonb(_value))) ->> 'reason'
$$;

-- Values.
SELECT is_empty('SELECT name FROM topic_config_rules() WHERE initial IS NOT NULL AND pg_temp.rejection(name, initial) IS NOT NULL',
                'every_config_accepts_its_default');
SELECT is(pg_temp.rejection(name, value), NULL, format('%s_accepts_%L', name, value))
  FROM (VALUES ('cleanup.policy', 'compact, delete'), ('cleanup.policy', ''), ('retention.ms', ' 9223372036854775807 '),
               ('min.cleanable.dirty.ratio', '1e-2'), ('remote.storage.enable', 'FALSE'), ('compression.zstd.level', '-5'))
         AS v (name, value);
SELECT alike(pg_temp.rejection(name, value), 'invalid value %' || name || '%', format('%s_rejects_%L', name, value))
  FROM (VALUES ('cleanup.policy', ','), ('cleanup.policy', 'compact,'), ('cleanup.policy', 'shred'), ('retention.ms', '-2'),
               ('retention.ms', ''), ('retention.ms', '9223372036854775808'), ('retention.ms', repeat('0', 32) || '1'),
               ('retention.bytes', '-2'), ('segment.bytes', '2147483648'), ('min.compaction.lag.ms', '-1'),
               ('max.compaction.lag.ms', '0'), ('min.cleanable.dirty.ratio', 'nan'), ('min.cleanable.dirty.ratio', '0x0.8'),
               ('min.cleanable.dirty.ratio', '1.1'), ('preallocate', 'yes'), ('min.insync.replicas', '0'),
               ('max.message.bytes', '-1'), ('compression.gzip.level', '0')) AS v (name, value);
SELECT is(pg_temp.rejection('segment.ms', '0'),
          'invalid value "0" for topic config "segment.ms": expected an integer between 1 and 9223372036854775807',
          'an_error_names_the_config_and_the_value');
SELECT is(pg_temp.rejection('errors.deadletterqueue.group.enable', 'true'),
          'unsupported value "true" for topic config "errors.deadletterqueue.group.enable": '
          'share groups always write dead letters to TOPIC.dlq',
          'an_unsupported_value_has_a_reason');

-- Changes.
SELECT is(pg_temp.configs('t'), 'retention.ms=18000000', 'hours_are_stored_as_milliseconds');
SELECT pg_temp.set('t', '{"cleanup.policy": "compact, delete", "retention.ms": 90000, "max.message.bytes": "+01000",
                          "a.b": "1", "c": ""}') \g /dev/null
SELECT is(pg_temp.configs('t'), 'a.b=1 c= cleanup.policy=compact, delete max.message.bytes=1000 retention.ms=90000',
          'all_of_it_is_set_at_once');
SELECT is((SELECT (cleanup_policy, retention_ms, retention_hours, max_batch_bytes, revision)::text FROM topics WHERE topic = 't'),
          '("delete,compact",90000,1,1000,2)', 'the_columns_follow_and_the_revision_rises_by_one');
SELECT pg_temp.set('t', '{"retention.ms": "90000", "a.b": "1"}') \g /dev/null
SELECT is((SELECT revision FROM topic_definition('t')), 2::bigint, 'a_no_op_change_has_no_effect');
SELECT pg_temp.set('t', '{"max.message.bytes": null, "cleanup.policy": null, "a.b": "2", "c": null, "x": null}') \g /dev/null
SELECT pg_temp.create_topic('t', _auth_policy => 'deny_write') \g /dev/null
SELECT is(pg_temp.configs('t'), 'a.b=2 retention.ms=90000', 'null_removes_a_config_and_the_rest_stays');
SELECT is((SELECT retention_hours FROM pg_temp.create_topic('t', _retention_hours => 9223372036854775807)),
          9223372036854775807, 'any_number_of_hours_reads_back');
SELECT pg_temp.create_topic('t', _retention_hours => 0, _retention_bytes => 0) \g /dev/null
SELECT is(pg_temp.configs('t'), 'a.b=2', 'zero_hours_or_bytes_mean_the_default');
SELECT pg_temp.set('t', '{"auth_policy": "open", "partitions": "9", "retention_hours": "1"}') \g /dev/null
SELECT is((SELECT (auth_policy, partition_count, retention_hours)::text FROM topic_definition('t')), '(deny_write,4,0)',
          'a_config_is_never_taken_for_another_setting');

SELECT is(pg_temp.error_of(format('SELECT pg_temp.set(%L, %L)', r.topic, r.configs)) ->> 'code', r.code, r.name)
  FROM (VALUES
    ('nope', jsonb '{}', 'topic_not_found', 'an_unknown_topic_is_rejected'),
    ('e', '{"cleanup.policy": "compact"}', 'invalid_topic_policy', 'event_streams_are_not_compacted'),
    ('t', jsonb_build_object(repeat('k', 250), 'v'), 'invalid_topic_policy', 'a_long_name_is_rejected'),
    ('t', '{"": "v"}', 'invalid_topic_policy', 'an_empty_name_is_rejected'),
    ('t', jsonb_build_object('k', repeat('v', 65536)), 'invalid_topic_policy', 'more_than_64_kib_are_rejected'))
       AS r (topic, configs, code, name);
SELECT throws_like($$SELECT create_topic('both', 1, '{"event_sourcing": true, "pgcursus.storage.format": "packed"}')$$,
                   '%because it holds event streams', 'event_streams_are_not_packed');

SELECT pg_temp.set('t', '{"retention.ms": -1}', 'replace') \g /dev/null
SELECT is(pg_temp.configs('t'), 'retention.ms=-1', 'replacing_removes_omitted_configs');
SELECT pg_temp.set('t', '{"n": "1"}', 'replace', true) \g /dev/null
SELECT is(pg_temp.configs('t'), 'retention.ms=-1', 'a_dry_run_changes_nothing');
SELECT is((SELECT string_agg(c.topic, ' ') FROM topic_configs('{t,nope,e}') c), 'e t', 'topics_are_listed_by_name');
SELECT * FROM finish();
ROLLBACK;
