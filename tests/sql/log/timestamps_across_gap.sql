-- Lookups by timestamp skip a gap in the offsets at once, however long it is.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

SELECT log_id FROM pg_temp.create_topic('t', 1) \gset
SELECT append_at(:log_id, 0, 0, NULL, 1, 10, false, '{a}', NULL, '{10}') \g /dev/null
SELECT append_at(:log_id, 0, 1::bigint << 50, NULL, 1, 90, false, '{b}', NULL, '{90}') \g /dev/null
SELECT append_at(:log_id, 0, 1::bigint << 51, NULL, 1, 60, false, '{c}', NULL, '{60}') \g /dev/null
SET LOCAL statement_timeout = '1 min';
SELECT is(offset_at_timestamp(:log_id, 0, 50), 1::bigint << 50, 'by_timestamp');
SELECT is(offset_at_timestamp(:log_id, 0, 91), NULL, 'after_the_last_timestamp');
SELECT is(offset_of_max_timestamp(:log_id, 0), 1::bigint << 50, 'by_maximum_timestamp');

SELECT * FROM finish();
ROLLBACK;
