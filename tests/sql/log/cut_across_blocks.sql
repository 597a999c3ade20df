-- Lookups by timestamp find a row that DeleteRecords has moved into the next block of 65536 offsets.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

SELECT log_id FROM pg_temp.create_topic('t', 1) \gset
SELECT append_at(:log_id, 0, 65535, NULL, 2, 90, false, '{a,b}', NULL, '{90,90}') \g /dev/null
SELECT append_at(:log_id, 0, 65537, NULL, 1, 10, false, '{c}', NULL, '{10}') \g /dev/null
SELECT append_at(:log_id, 0, 131072, NULL, 1, 60, false, '{d}', NULL, '{60}') \g /dev/null
SELECT trim_partition(:log_id, 0, 65536) \g /dev/null
SELECT is(offset_at_timestamp(:log_id, 0, 50), 65536::bigint, 'by_timestamp');
SELECT is(offset_of_max_timestamp(:log_id, 0), 65536::bigint, 'by_maximum_timestamp');

SELECT * FROM finish();
ROLLBACK;
