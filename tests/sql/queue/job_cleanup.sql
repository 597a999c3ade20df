-- Job IDs and outcomes when records are deleted or compacted, or a queue is rewound.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
\ir ../retention_helpers.sql
SELECT no_plan();
SET client_min_messages = error;

-- A deleted topic
SELECT create_topic('gone', 1), pg_temp.publish('gone', 'g1', '1 h'), cancel_delayed('gone', pg_temp.id('g1')) \g /dev/null
SELECT drop_topic('gone'), pg_temp.run_steps('remove_old_logs()') \g /dev/null
SELECT is((SELECT count(*) FROM dropped_records), 0::bigint, 'dropped_records_are_deleted_with_their_topic');

SELECT * FROM finish();
ROLLBACK;
