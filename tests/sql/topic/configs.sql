-- set_topic_configs() and topic_configs(): valid configs, and their interaction with CRS2 commands.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic('t', _replication_factor => 2, _retention_hours => 5) \g /dev/null
SELECT pg_temp.create_topic('e', _event_sourcing => true) \g /dev/null

CREATE FUNCTION pg_temp.set_configs(
  _topic text, _columns jsonb, _configs jsonb DEFAULT '{}', _replace boolean DEFAULT false,
  _preview boolean DEFAULT false) RETURNS void LANGUAGE sql AS $$
  SELECT set_topic_configs(_topic, _columns, _configs, 'delete', _replace, _preview)
$$;
CREATE FUNCTION pg_temp.configs(_topic text) RETURNS text LANGUAGE sql AS $$
  SELECT (c.cleanup_policy, c.retention_ms, c.retention_hours, c.retention_bytes, c.min_in_sync_replicas,
          c.max_batch_bytes, c.configs)::text
    FROM topic_configs(ARRAY[_topic]) c
$$;
CREATE FUNCTION pg_temp.revision(_topic text) RETURNS bigint LANGUAGE sql AS $$
  SELECT t.revision FROM topic_definition(_topic) t
$$;

SELECT is(pg_temp.configs('t'), '(delete,,5,0,,,{})', 'a_new_topic_has_its_initial_configs');
SELECT pg_temp.set_configs('t', '{"cleanup_policy": "delete,compact", "retention_ms": 90000, "retention_bytes": -1,
  "min_in_sync_replicas": 2, "max_batch_bytes": 1000}', '{"a.b": "1", "c": ""}') \g /dev/null
SELECT is(pg_temp.configs('t'), '("delete,compact",90000,0,-1,2,1000,"{""c"": """", ""a.b"": ""1""}")',
          'all_of_it_is_set_at_once');
SELECT is(pg_temp.revision('t'), 2::bigint, 'a_change_raises_the_revision_by_one');
SELECT pg_temp.set_configs('t', '{"retention_ms": 90000}', '{"a.b": "1"}') \g /dev/null
SELECT is(pg_temp.revision('t'), 2::bigint, 'a_no_op_change_has_no_effect');
SELECT pg_temp.set_configs('t', '{"max_batch_bytes": null}', '{"a.b": "2", "c": null, "x": null}') \g /dev/null
SELECT is(pg_temp.configs('t'), '("delete,compact",90000,0,-1,2,,"{""a.b"": ""2""}")',
          'null_goes_back_to_the_default_and_the_rest_stays');

-- A CRS2 client sets retention only in hours.
SELECT pg_temp.create_topic('t', _auth_policy => 'deny_write') \g /dev/null
SELECT is(pg_temp.configs('t'), '("delete,compact",90000,0,-1,2,,"{""a.b"": ""2""}")',
          'a_patch_of_something_else_leaves_them');
SELECT is(pg_temp.error_of($$SELECT pg_temp.create_topic('t', _retention_bytes => -2)$$) ->> 'code',
          'invalid_topic_policy', 'it_may_not_set_a_negative_size_itself');
SELECT pg_temp.create_topic('t', _retention_hours => 7) \g /dev/null
SELECT is((SELECT (c.retention_ms, c.retention_hours)::text FROM topic_configs('{t}') c), '(,7)',
          'hours_that_are_set_later_count');

SELECT is(pg_temp.error_of(format('SELECT pg_temp.set_configs(%L, %L)', r.topic, r.columns)) ->> 'code', r.code, r.name)
  FROM (VALUES
    ('nope', '{}', 'topic_not_found', 'an_unknown_topic_is_rejected'),
    ('t', '{"min_in_sync_replicas": 3}', 'invalid_min_in_sync_replicas', 'more_replicas_than_exist_are_rejected'),
    ('t', '{"min_in_sync_replicas": 0}', 'invalid_min_in_sync_replicas', 'zero_replicas_are_rejected'),
    ('t', '{"cleanup_policy": "shred"}', 'invalid_topic_policy', 'an_unknown_policy_is_rejected'),
    ('e', '{"cleanup_policy": "compact"}', 'invalid_topic_policy', 'event_streams_are_not_compacted'),
    ('t', '{"retention_ms": -2}', 'invalid_topic_policy', 'a_time_below_minus_one_is_rejected'),
    ('t', '{"retention_bytes": -2}', 'invalid_topic_policy', 'a_size_below_minus_one_is_rejected'),
    ('t', '{"max_batch_bytes": -1}', 'invalid_topic_policy', 'a_negative_limit_is_rejected'))
       AS r (topic, columns, code, name);
SELECT is(pg_temp.error_of(format('SELECT pg_temp.set_configs(%L, %L, %L)', 't', '{}', r.configs)) ->> 'code',
          'invalid_topic_policy', r.name)
  FROM (VALUES (jsonb_build_object(repeat('k', 250), 'v'), 'a_long_name_is_rejected'),
               ('{"": "v"}', 'an_empty_name_is_rejected'),
               (jsonb_build_object('k', repeat('v', 65536)), 'more_than_64_kib_are_rejected')) AS r (configs, name);
SELECT throws_ok($$SELECT pg_temp.set_configs('t', '{"log_id": 7}')$$, '22023', NULL, 'other_columns_cannot_be_set');

SELECT pg_temp.set_configs('t', '{"retention_ms": -1}', '{"n": "1"}', true, true) \g /dev/null
SELECT is((SELECT (c.retention_hours, c.configs)::text FROM topic_configs('{t}') c), '(7,"{""a.b"": ""2""}")',
          'a_dry_run_changes_nothing');
SELECT pg_temp.set_configs('t', '{"retention_ms": -1}', '{"n": "1"}', true) \g /dev/null
SELECT is(pg_temp.configs('t'), '(delete,-1,0,0,,,"{""n"": ""1""}")', 'replacing_resets_omitted_configs');
SELECT is((SELECT string_agg(c.topic, ' ') FROM topic_configs('{t,nope,e}') c), 't e', 'several_topics_keep_their_order');
SELECT delete_topic('t', false) \g /dev/null
SELECT is((SELECT count(*) FROM pgcursus_internal.topic_configs), 0::bigint, 'configs_are_deleted_with_the_topic');
SELECT * FROM finish();
ROLLBACK;
