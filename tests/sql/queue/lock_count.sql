-- A queue does not lock the partitions that it has no records to deliver from.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
CREATE VIEW pg_temp.locks AS SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid();
SELECT pgcursus.create_topic('wide', 64) \g /dev/null
SELECT pgcursus.publish_now('wide', payload => 'job', partition => 7) \g /dev/null

SELECT pgcursus.configure_queue('configured', topic => 'wide') \g /dev/null
SELECT cmp_ok((TABLE pg_temp.locks), '<', 32::bigint, 'configuring_a_queue_does_not_lock_each_partition');
SELECT is((SELECT count(*) FROM queue_positions), 64::bigint, 'but_sets_all_positions');
SELECT is((SELECT pgcursus.reject(receipt) FROM pgcursus.take('taken', 'wide')), 1, 'a_first_take_delivers');
SELECT cmp_ok((TABLE pg_temp.locks), '<', 32::bigint, 'and_does_not_lock_each_partition');
SELECT count(*) FROM append_outbox_records(ARRAY(SELECT ctid FROM outbox_records)) \g /dev/null
SELECT is(pgcursus.redrive('taken', 'wide'), 1::bigint, 'a_redrive_returns_the_job');
SELECT cmp_ok((TABLE pg_temp.locks), '<', 32::bigint, 'and_locks_only_its_partition');
SELECT * FROM finish();
ROLLBACK;
