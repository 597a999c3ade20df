-- A call that visits all partitions of a topic does not search the older storage tables once for each of them.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pgcursus.create_topic('t', 24), configure_queue('workers', topic => 't') \g /dev/null
SELECT log_id AS t FROM topic_definition('t') \gset
SELECT group_id AS workers FROM group_definitions WHERE name = 'workers' \gset
SELECT array_agg(log_id) AS logs, array_agg(partition) AS partitions FROM partition_states \gset

-- Partitions 0 to 11 have a row in an older table, partition 12 has one in the newest, and the others have none.
SELECT pg_temp.append('t', '{a}', p) FROM generate_series(0, 11) p \g /dev/null
SELECT rotate_storage_table(0, true) \g /dev/null
SELECT pg_temp.append('t', '{a}', 12) \g /dev/null
SELECT is((SELECT count(acknowledge(receipt)) FROM take('workers', 't', 100)), 13::bigint, 'take_finds_the_jobs_of_every_table');
SELECT is((SELECT count(*) FROM generate_series(1, 14) n, consume('readers', 't', n)), 13::bigint, 'so_does_consume');

CREATE TEMP TABLE queries (name text, query text);
INSERT INTO queries VALUES
  ('take', $$SELECT FROM take('workers', 't')$$),
  ('a_brokers_poll', format($$SELECT FROM queue_worker_acquire('workers', 'holder', %L, %L, 1, 1, false, 0, 0)$$, :'logs', :'partitions')),
  ('consume', $$SELECT FROM consume('readers', 't')$$),
  ('the_lag_of_a_queue', $$SELECT * FROM queue_offsets('workers')$$),
  ('the_view_queues', 'SELECT * FROM queues'),
  ('the_view_group_lag', 'SELECT * FROM group_lag'),
  ('a_sink_connector', $$SELECT sink_has_work('readers', '{t}')$$),
  ('the_newest_records', $$SELECT FROM records('t', from_offset => 1)$$),
  ('describing_a_topic', $$SELECT * FROM describe_topic('t', NULL)$$);
SELECT is(pg_temp.calls('last_older_batch', query), 0::bigint, name || '_makes_no_search_for_each_partition') FROM queries;
SELECT cmp_ok(pg_temp.calls('last_stored_offsets', query), '<=', 1::bigint, name || '_searches_once') FROM queries;

SELECT pg_temp.append('t', '{a}', p) FROM generate_series(0, 23) p \g /dev/null
SELECT is(pg_temp.calls('last_stored_offsets', $$SELECT FROM take('workers', 't')$$), 0::bigint, 'busy_partitions_need_no_search');
SELECT * FROM finish();
ROLLBACK;
