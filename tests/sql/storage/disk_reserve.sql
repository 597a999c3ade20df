-- The disk reserve. A full disk needs a mount, and is tested in tests/e2e/storage/test_rotation.py.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET client_min_messages = error;
SELECT count(*) FROM pg_temp.create_topic('large', 1) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('tiny', 1) \g /dev/null
SELECT publish_now('tiny', 'k', 'x') \g /dev/null
SELECT publish_now('large', 'k', string_agg(sha256(int4send(n)), '')) FROM generate_series(1, 20000) n \g /dev/null
SELECT rotate_storage_table(0, _force => true), delete_topic('large', false), release_disk_reserve() \g /dev/null
SELECT throws_ok($$SELECT publish_now('tiny', 'k', 'x')$$, '53100', NULL, 'appends_fail_while_the_reserve_is_released');
SELECT restore_disk_reserve() \g /dev/null
SELECT lives_ok($$SELECT publish_now('tiny', 'k', 'x')$$, 'they_resume_when_there_is_room_although_records_have_not_moved');
SELECT * FROM finish();
ROLLBACK;
