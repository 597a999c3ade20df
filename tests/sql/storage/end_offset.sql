-- The end offset of a partition never decreases, in whatever order its storage tables are truncated.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
SELECT no_plan();

SELECT count(*) FROM pg_temp.create_topic('t', 1) \g /dev/null
SELECT log_id FROM topic_definition('t') \gset
SELECT count(*) FROM consume('readers', 't', 0) \g /dev/null
SELECT count(*) FROM take('workers', 't', 1) \g /dev/null

-- Offset 0 is in storage table 1 and offsets 1 to 3 are in table 2. All are deleted, and table 2 is truncated first.
SELECT pg_temp.append('t', '{a}'), rotate_storage_table(0) \g /dev/null
SELECT pg_temp.append('t', '{b,c,d}'), rotate_storage_table(0) \g /dev/null
SELECT trim_partition(:log_id, 0, -1) \g /dev/null
TRUNCATE ONLY record_batches_2;
SELECT is(pg_temp.batches('t'), '0-0:1', 'only_the_oldest_row_is_left');

SELECT is(e.end_offset, 4::bigint, e.source || '_reports_the_end')
  FROM (VALUES ('partition_end', partition_end(:log_id, 0)),
               ('partition_ends', (SELECT end_offset FROM partition_ends(ARRAY[:log_id], '{0}'))),
               ('find_offsets', (SELECT end_offset FROM find_offsets(ARRAY[:log_id], '{0}', '{NULL}'))),
               ('fetch_batches', (SELECT end_offset FROM fetch_batches(:log_id, 0, 4, 1, 1))),
               ('describe_topic', (SELECT end_offset FROM describe_topic('t'))),
               ('cluster_partitions', (SELECT end_offset FROM cluster_partitions())),
               ('topic_size_stats', (SELECT appended FROM topic_size_stats())),
               ('partitions', (SELECT end_offset FROM partitions)),
               ('group_lag', (SELECT min(end_offset) FROM group_lag))) AS e (source, end_offset);

SELECT is(pg_temp.outcome(pg_temp.append('t', '{e}')), 'appended 4-4', 'the_next_record_gets_a_new_offset');
SELECT rotate_storage_table(0) \g /dev/null
SELECT is((SELECT end_offset FROM partition_ends(ARRAY[:log_id], '{0}')), 5::bigint, 'the_poll_finds_it_in_an_older_table');
SELECT is(pg_temp.contents('t'), '4:e', 'read_returns_it');
SELECT commit_offset('readers', 't', 0, 4) \g /dev/null
SELECT is((SELECT array_agg("offset") FROM consume('readers', 't', 9)), '{4}', 'consume_returns_it');
SELECT is((SELECT array_agg("offset") FROM take('workers', 't', 9)), '{4}', 'take_returns_it');

UPDATE partition_states SET earliest_offset = 9;
SELECT throws_ok($$SELECT pg_temp.append('t', '{f}')$$, 'XX001',
                 'cannot append to partition 0 of topic "t": end offset 5 is below log start offset 9',
                 'append_rejects_an_offset_below_the_log_start');
SELECT * FROM finish();
ROLLBACK;
