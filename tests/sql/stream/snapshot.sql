-- store_snapshot, stream_snapshot, stream_version.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT log_id FROM pg_temp.create_topic('t', 1, _event_sourcing => true) \gset
SELECT pg_temp.append_events('t', '{a}', ARRAY[n]) FROM generate_series(1, 3) n \g /dev/null

SELECT is(stream_version(:log_id, 'a'), 3::bigint, 'the_version_is_that_of_the_last_event');
SELECT is(stream_version(:log_id, 'b'), 0::bigint, 'an_unknown_key_has_version_0');
SELECT is((SELECT count(*) FROM stream_snapshot(:log_id, 'a')), 0::bigint, 'there_is_no_snapshot_at_first');
SELECT is(store_snapshot(:log_id, 'a', 2, 'two'), 0, 'a_snapshot_is_saved');
SELECT is((SELECT s::text FROM stream_snapshot(:log_id, 'a') s), (2, 'two'::bytea)::text, 'a_saved_snapshot_is_read');
SELECT is(store_snapshot(:log_id, 'a', 2, 'again'), 0, 'the_same_version_replaces_it');
SELECT is(store_snapshot(:log_id, 'a', 3, 'three'), 0, 'a_later_version_replaces_the_snapshot');
SELECT is(pg_temp.error_of(format('SELECT store_snapshot(%s, ''a'', 2, ''x'')', :log_id)),
          '{"code": "snapshot_outdated", "reason": "snapshot version regression: 3 is stored, got 2"}',
          'an_earlier_one_is_rejected');
SELECT is(pg_temp.error_of(format('SELECT store_snapshot(%s, ''a'', 4, ''x'')', :log_id)),
          '{"code": "snapshot_version_exceeds_stream", "version": 4, "current": 3}',
          'a_future_version_is_rejected');
SELECT is(pg_temp.error_of(format('SELECT store_snapshot(%s, ''b'', 1, ''x'')', :log_id)),
          '{"code": "snapshot_version_exceeds_stream", "version": 1, "current": 0}',
          'an_unknown_key_has_nothing_to_save');
SELECT is((SELECT s::text FROM stream_snapshot(:log_id, 'a') s), (3, 'three'::bytea)::text,
          'a_rejected_snapshot_changes_nothing');
SELECT is(pg_temp.error_of('SELECT stream_version(999, ''a'')'), '{"code": "stale_log", "log": 999}',
          'stream_version_notices_a_stale_log');
SELECT is(pg_temp.error_of('SELECT * FROM stream_snapshot(999, ''a'')'), '{"code": "stale_log", "log": 999}',
          'read_snapshot_notices_a_stale_log');
SELECT is(pg_temp.error_of('SELECT store_snapshot(999, ''a'', 1, ''x'')'), '{"code": "stale_log", "log": 999}',
          'save_snapshot_notices_a_stale_log');
SELECT * FROM finish();
ROLLBACK;
