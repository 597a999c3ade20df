-- Tiered storage: the configs, and what SQL functions do about offsets that are only in remote storage.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../tiering_helpers.sql
SELECT no_plan();

CREATE FUNCTION pg_temp.rejection(_topic text, _configs jsonb, _settings jsonb DEFAULT '{}') RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.error_of(format('SELECT save_topic(%L, ''upsert'', %L, %L, _validate_only => true)', _topic, _settings,
                                 '{"remote.storage.enable": true}' || _configs)) ->> 'reason'
$$;
SELECT matches(pg_temp.rejection('t', '{}'), 'the brokers have no remote_storage_url', 'tiering_needs_a_store');
SELECT pg_temp.check_store(), pg_temp.check_store(), register_broker('b1', 'h:1', NULL, 's3://b/p') \g /dev/null
SELECT is(pg_temp.rejection('t', '{}'), NULL, 'and_is_accepted_with_one');
SELECT register_broker('b2', 'h:2') \g /dev/null
SELECT matches(pg_temp.rejection('t', '{}'), 'the brokers differ', 'that_every_live_broker_has');
SELECT pg_advisory_unlock_all() \g /dev/null
SELECT matches(pg_temp.rejection(c.topic, c.configs::jsonb, c.settings::jsonb), c.reason, 'rejected: ' || c.reason)
  FROM (VALUES
    ('t', '{"cleanup.policy": "compact,delete"}', '{}', 'it is compacted'),
    ('t', '{}', '{"event_sourcing": true}', 'it holds event streams'),
    ('t', '{"retention.ms": 5, "local.retention.ms": 6}', '{}', E'local.retention.ms \\(6\\) must not exceed'),
    ('t', '{"retention.bytes": 5, "local.retention.bytes": -1}', '{}', E'local.retention.bytes \\(-1\\) must not exceed'),
    ('t', '{"remote.log.copy.disable": true, "local.retention.ms": 6}', '{}', 'must be -2 or equal retention.ms'),
    ('t', '{"remote.copy.lag.ms": 7, "local.retention.ms": 6}', '{}', E'remote.copy.lag.ms \\(7\\) must not exceed')
  ) AS c (topic, configs, settings, reason);
SELECT is(pg_temp.rejection('own.dlq', '{}'), NULL, 'the_name_of_a_topic_does_not_matter');
SELECT create_topic('jobs', 1) \g /dev/null
SELECT dead_letter_topic((topic_definition('jobs')).log_id, '.dlq') \g /dev/null
SELECT throws_like($$SELECT alter_topic('jobs.dlq', settings => '{"remote.storage.enable": true}')$$, '%it is a dead-letter topic%',
                   'a_dead_letter_topic_cannot_be_tiered');

-- Offsets 0 to 5 are offloaded. Each batch is an hour younger than the one before.
SELECT pg_temp.make_tiered('t', 5, '{"local.retention.bytes": 200}') \g /dev/null
SELECT count(pg_temp.age('t', '1 hour', 0, n)) FROM generate_series(2, 10, 2) n \g /dev/null
UPDATE record_batches SET max_timestamp = unix_ms(appended_at);
SELECT pg_temp.tier() \g /dev/null
SELECT is(pg_temp.tiers('t'), '0 6 8 10', 'the_history_is_offloaded');
SELECT matches(pg_temp.rejection('t', '{"remote.storage.enable": false}'), 'set remote.log.delete.on.disable=true',
               'disabling_needs_a_confirmation');
SELECT matches(pg_temp.rejection('t', '{"cleanup.policy": "compact"}'), 'it is compacted', 'a_tiered_topic_cannot_be_compacted');

SELECT throws_ok('SELECT ' || c.call, '0A000',
                 format('offset %s of partition 0 of topic "t" is only in remote storage (local start offset 6)', c.first), c.call)
  FROM (VALUES
    ($$read('t', 0)$$, 0), ($$read('t', 0, 5)$$, 5), ($$records('t')$$, 0), ($$records('t', last => 5)$$, 0),
    ($$records('t', since => now() - interval '270 minutes')$$, 2),
    ($$records('t', timestamp_since => now() - interval '270 minutes')$$, 2),
    ($$records('t', until => now() - interval '270 minutes')$$, 0), ($$records('t', key => 'k', last => 1)$$, 0),
    ($$consume('new', 't')$$, 0)
  ) AS c (call, first);
SELECT is((SELECT count(*) FROM read('t', 0, 6)), 4::bigint, 'read_returns_local_records');
SELECT is((SELECT min("offset") FROM records('t', last => 4)), 6::bigint, 'so_does_records_with_last');
SELECT is((SELECT min("offset") FROM records('t', since => now() - interval '150 minutes')), 6::bigint, 'and_with_since');
SELECT is((SELECT min("offset") FROM raw_records WHERE topic = 't'), 6::bigint, 'raw_records_has_the_local_records');

SELECT publish_now('jobs', 'k'::text, 'v'::text) \g /dev/null
SELECT throws_ok('SELECT ' || c.query, '0A000',
                 format('offset %s of partition 0 of topic "t" is only in remote storage (local start offset 6)', c.first), c.query)
  FROM (VALUES
    ($$count(*) FROM records$$, 0), ($$* FROM records WHERE topic = 't' LIMIT 1$$, 0), ($$max("offset") FROM records$$, 0),
    ($$* FROM records WHERE "offset" = 3$$, 3), ($$* FROM records WHERE "offset" IN (4, 7)$$, 4),
    ($$* FROM records WHERE "offset" >= 5$$, 5), ($$* FROM records WHERE key = 'k'$$, 0),
    ($$* FROM records WHERE key_text = 'k' OR "offset" > 6$$, 0), ($$* FROM records WHERE payload IS NOT NULL$$, 0),
    ($$* FROM records WHERE appended_at BETWEEN now() - interval '241 minutes' AND now() - interval '239 minutes'$$, 0),
    ($$* FROM records WHERE "timestamp" < now()$$, 0), ($$* FROM records WHERE batch_offset = 2$$, 0),
    ($$* FROM (VALUES ('k'), ('l')) v JOIN records r ON r.key_text = v.column1$$, 0)
  ) AS c (query, first);
CREATE FUNCTION pg_temp.count_where(_condition text, OUT count bigint) LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE 'WITH r AS (SELECT * FROM records) SELECT count(*) FROM r WHERE ' || _condition INTO count;
END
$$;
SELECT is(pg_temp.count_where(c.condition), c.count::bigint, 'the_history_is_excluded_by ' || c.condition)
  FROM (VALUES
    ($$topic = 'jobs'$$, 1), ($$key = 'k' AND topic LIKE 'j%'$$, 1), ($$topic <> 't'$$, 1), ($$partition = 1$$, 0),
    ($$payload IS NOT NULL AND "offset" >= 6$$, 4), ($$"offset" BETWEEN 7 AND 8$$, 2),
    ($$"offset" >= (SELECT local_start_offset FROM partitions WHERE topic = 't')$$, 4)
  ) AS c (condition, count);
SELECT alter_topic('t', settings => '{"auth_policy": "acl"}') \g /dev/null
SET LOCAL ROLE pgcursus_reader;
SELECT count(*) AS visible FROM pgcursus.records \gset
RESET ROLE;
SELECT alter_topic('t', settings => '{"auth_policy": "open"}') \g /dev/null
SELECT is(:visible, 1, 'a_topic_that_the_role_may_not_read_causes_no_error');
SELECT throws_ok('SET LOCAL ROLE pgcursus_reader; TABLE pgcursus.records', '0A000', NULL, 'a_reader_gets_the_error');
SELECT is(ARRAY(SELECT offset_at('t', 0, now() - n * interval '1 hour' - interval '30 minutes') FROM generate_series(6, 0, -1) n),
          '{0,0,2,4,6,8,10}', 'offset_at_finds_offsets_in_both_tiers');

SELECT throws_ok($$SELECT nack_record(log_id, 0, 5, 3, '.DLQ', NULL, true) FROM topic_definition('t')$$, 'PC001', 'topic_rejected',
                 'a_nack_of_an_offloaded_record_is_not_reported_as_out_of_range');

SELECT commit_offset('g', 't', 0, 6) \g /dev/null
SELECT is((SELECT count(*) FROM consume('g', 't')), 4::bigint, 'a_group_consumes_from_a_local_offset_that_it_has_chosen');
SELECT is((SELECT next_offset FROM reset_offset('g', 't', 0, 'earliest')), 0::bigint, 'a_group_can_be_reset_into_the_history');
SELECT pg_temp.alter('t', '{"local.retention.bytes": 100}'), pg_temp.tier() \g /dev/null
SELECT is(pg_temp.tiers('t'), '0 6 8 10', 'and_then_keeps_every_local_record');
SELECT is((SELECT lag FROM group_lag WHERE "group" = 'g'), 10::bigint, 'which_counts_as_lag');
SELECT cmp_ok((SELECT waits_seconds FROM group_lag_stats(10) WHERE "group" = 'g'), '>', 17000::float8, 'with_its_age');
SELECT cmp_ok((SELECT oldest_unread_age FROM group_lag WHERE "group" = 'g'), '>', '17000 s'::interval, 'also_in_the_view');
SELECT throws_like($$SELECT take('q', 't')$$, '%offsets 0 to 5 are only in remote storage', 'a_new_queue_does_not_pass_offloaded_jobs');
SET client_min_messages = error;
SELECT configure_queue('q', topic => 't') \g /dev/null
SELECT throws_ok($$SELECT take('q', 't')$$, '55000', NULL, 'nor_does_one_that_was_configured');
SELECT reset_offset('q', 't', NULL, 'earliest') \g /dev/null
SELECT is((SELECT lag FROM group_lag WHERE "group" = 'q'), 4::bigint, 'a_queue_lags_only_behind_local_records');
SELECT is((SELECT min("offset") FROM take('q', 't', 10)), 6::bigint, 'and_starts_there');
SELECT throws_ok($$SELECT reset_offset('q', 't', 0, '5')$$, '0A000', NULL, 'it_cannot_be_reset_to_an_offset_in_the_history');
SELECT throws_ok($$SELECT reset_offset('q', 't', 0, '4 hours ago')$$, '0A000', NULL, 'nor_to_such_a_time');
SELECT is((SELECT error_code FROM alter_queue_offsets('q', '{t}', '{0}', '{5}', false)), 'offset_out_of_range', 'nor_through_a_broker');

SELECT is((SELECT array_agg(f.found_offset) FROM topic_definition('t') t,
                  find_offsets(array_fill(t.log_id, '{3}'), '{0,0,0}', '{-4,-5,-6}') f), '{6,7,8}', 'the_offsets_of_the_tiers');
SELECT is((SELECT (f.earliest_offset, f.base_offset, cardinality(f.remote_blocks))::text
             FROM topic_definition('t') t, fetch_batches(t.log_id, 0, 3, 10, 1000) f), '(0,,2)',
          'a_fetch_gets_the_blocks_up_to_the_local_start');
SELECT is((SELECT array_agg((start_offset, end_offset, url ~ '^s3://b/p/.*/t/.*[.]parquet$')::text ORDER BY end_offset) FROM remote_files),
          '{"(0,2,t)","(2,4,t)","(4,6,t)","(6,8,t)"}', 'the_view_lists_the_files');
SELECT alter_topic('t', settings => '{"auth_policy": "deny_read"}') \g /dev/null
SET LOCAL ROLE pgcursus_reader;
SELECT count(*) AS visible FROM pgcursus.remote_files \gset
RESET ROLE;
SELECT is(:visible, 0, 'only_to_readers_of_the_topic');

-- Truncation gives the topic a new log.
SELECT pg_temp.make_tiered('consumed', 1, '{"local.retention.bytes": 0}') \g /dev/null
SELECT pg_temp.make_tiered('taken', 1, '{"local.retention.bytes": 0}') \g /dev/null
SELECT (SELECT count(*) FROM consume('workers', 'consumed')), (SELECT count(*) FROM take('jobs', 'taken')) \g /dev/null
SELECT truncate_topic(name, revision) FROM topic_definitions WHERE name IN ('consumed', 'taken') \g /dev/null
SELECT pg_temp.fill('consumed', 2), pg_temp.fill('taken', 2), pg_temp.tier() \g /dev/null
SELECT is((SELECT count(*) FROM consume('workers', 'consumed')), 4::bigint, 'a_group_keeps_the_records_after_a_truncation');
SELECT is((SELECT count(*) FROM take('jobs', 'taken', 10)), 4::bigint, 'so_does_a_queue');

SELECT * FROM finish();
ROLLBACK;
