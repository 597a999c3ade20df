-- Expired records stay in their storage table until it is truncated. No reader may return them meanwhile.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
SELECT no_plan();
SET client_min_messages = error;

UPDATE storage_tables SET opened_at = clock_timestamp() WHERE state = 'newest';
SELECT pg_temp.make('t'), (SELECT count(*) FROM pg_temp.create_topic('e', 1, _event_sourcing => true)) \g /dev/null
SELECT publish_now('t', 'k', 'expired') FROM generate_series(1, 3) \g /dev/null
SELECT append_stream('e', 'k', 1, 'T', 'expired') \g /dev/null
SELECT release(t.receipt) FROM take('released', 't') t \g /dev/null
SELECT t.receipt FROM take('rejected', 't') t \gset
SELECT pg_temp.alter(t, '{"retention.ms": 60000}') FROM unnest('{t,e}'::text[]) t \g /dev/null
SELECT pg_temp.let_pass('2 minutes'), pg_temp.retain(), publish_now('t', 'k', 'kept') \g /dev/null
-- Only DeleteRecords removes the queues' unsettled jobs.
SELECT trim_partition(t.log_id, 0, 3), pg_temp.retain() FROM topic_definition('t') t \g /dev/null
SELECT is((SELECT count(*) FROM record_batches b WHERE b.payloads = '{expired}'), 3::bigint, 'the_rows_are_still_stored');

SELECT is((SELECT array_agg(r."offset") FROM records r), '{3}', 'the_view_records_omits_expired_records');
SELECT is((SELECT array_agg(r."offset") FROM read('t', 0, 0) r), '{3}', 'read');
SELECT is((SELECT array_agg(r."offset") FROM read_json('t', 0, since => '2000-01-01') r), '{3}', 'read_json_by_time');
SELECT is((SELECT array_agg(r."offset") FROM consume('g', 't') r), '{3}', 'consume');
SELECT is((SELECT f.payloads FROM fetch_batches((SELECT log_id FROM topic_definition('t')), 0, 0, 9, 999) f), NULL, 'fetch');
SELECT is((SELECT count(s."offset") FROM show_records('t', 0, '0', NULL, false, 9) s), 1::bigint, 'the_console_omits_expired_records');
SELECT is((SELECT array_agg(r."offset") FROM take('released', 't', 9) r), '{3}', 'expired_records_are_not_redelivered');
SELECT reject(:'receipt') \g /dev/null
SELECT is((SELECT count(*) FROM outbox_records), 0::bigint, 'expired_records_are_not_dead_lettered');
SELECT throws_ok($$SELECT * FROM read_stream('e', 'k')$$, '55000', NULL, 'read_stream_reports_expired_events');
SELECT is((SELECT (s.version, s.last_event_at)::text FROM streams s), '(1,)', 'the_view_streams_keeps_the_version_of_expired_events');
SELECT * FROM finish();
ROLLBACK;
