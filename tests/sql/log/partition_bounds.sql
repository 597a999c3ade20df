-- partition_tails(), partition_bounds() and current_log_ends agree with partition_tail(), wherever a partition's last row is stored.
BEGIN;
\ir ../helpers.sql
\ir ../transaction_helpers.sql
SET LOCAL track_functions = pl;
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 12) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('open', 2) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('wide', 200) \g /dev/null
SELECT log_id AS t FROM topic_definition('t') \gset
SELECT log_id AS wide FROM topic_definition('wide') \gset

-- Partition N of t has rows in the storage tables 1 to N. The parent table has the row of partition 9.
DO $$
BEGIN
  FOR _table IN 1 .. 8 LOOP
    PERFORM pg_temp.append('t', '{a}', p) FROM generate_series(_table, 8) p;
    PERFORM rotate_storage_table(0, true);
  END LOOP;
END $$;
SELECT pg_temp.append('t', '{a,b}', 9) \g /dev/null
WITH moved AS (DELETE FROM newest_batches WHERE partition = 9 RETURNING *) INSERT INTO record_batches TABLE moved;
SELECT is((SELECT count(DISTINCT tableoid) FROM record_batches),
          (SELECT count(*) FROM storage_tables), 'every_table_has_rows');
SELECT is(ARRAY(SELECT end_offset FROM partition_bounds(array_fill(:t::bigint, '{13}'), '{9,8,7,6,5,4,3,2,1,0,8,11,12}')),
          '{2,8,7,6,5,4,3,2,1,0,8,0,NULL}', 'ends_come_from_every_table_in_the_order_of_the_request');

SELECT pg_temp.append('open', '{a}'), pg_temp.append('open', '{a}', 1), pg_temp.init('a') \g /dev/null
SELECT pg_temp.error_of(pg_temp.begin_of('a', 0)), pg_temp.add('a', 0, 'open', 0, 1, 'x') \g /dev/null
SELECT trim_partition(:t, 5, 2) \g /dev/null
-- The last row of partition 6 is gone, as after the truncation of its table.
UPDATE partition_states SET end_offset = 6 WHERE log_id = :t AND partition = 6;
DELETE FROM record_batches WHERE log_id = :t AND partition = 6 AND base_offset = 5;
SELECT array_agg(log_id) AS logs, array_agg(partition) AS partitions FROM partition_states \gset
SELECT results_eq(
  format('SELECT earliest_offset, end_offset, stable_offset, log_epoch FROM partition_bounds(%L, %L)', :'logs', :'partitions'),
  format('SELECT f.earliest_offset, f.end_offset, f.stable_offset, f.log_epoch
            FROM unnest(%L::bigint[], %L::int[]) w (l, p), fetch_batches(l, p, 0, 0, 0) f', :'logs', :'partitions'),
  'bounds_are_those_of_a_fetch');
SELECT is((SELECT count(*) FROM partition_bounds(:'logs', :'partitions') WHERE stable_offset < end_offset), 1::bigint,
          'an_open_transaction_holds_back_only_its_partition');
SELECT set_eq(
  'SELECT log_id, partition, earliest_offset, end_offset, high_watermark, stable_offset, end_position FROM current_log_ends',
  'SELECT s.log_id, s.partition, t.earliest_offset, t.end_offset, t.high_watermark, coalesce(u.first_offset, t.end_offset),
          t.end_position
     FROM partition_states s
    CROSS JOIN partition_tail(s.log_id, s.partition) t
     LEFT JOIN first_unstable_offset(s.log_id, s.partition) u ON true',
  'current_log_ends_agrees_with_partition_tail');
-- One, a few and many partitions without a row in the newest table are searched in different ways.
SELECT bag_eq(
  format('SELECT * FROM topic_tails(%s, %s)', :t, n),
  format('SELECT %1$s::bigint, p, t.log_start_offset, t.earliest_offset, t.end_offset, t.high_watermark, t.committed_limit
            FROM generate_series(0, %2$s - 1) p, partition_tail(%1$s, p) t', :t, n),
  format('partition_tails_agrees_for_%s_partitions', n))
  FROM unnest('{1,7,13}'::int[]) n;
SELECT is((SELECT end_offset FROM topic_tails(:t, 12, 3)), 3::bigint, 'and_for_a_given_partition');

CREATE FUNCTION pg_temp.calls(_query text) RETURNS numeric LANGUAGE plpgsql AS $$
DECLARE
  _count CONSTANT text := $q$SELECT sum(calls) FROM pg_stat_xact_user_functions WHERE schemaname = 'pgcursus_internal'$q$;
  _before numeric;
  _after  numeric;
BEGIN
  EXECUTE _count INTO _before;
  EXECUTE _query;
  EXECUTE _count INTO _after;
  RETURN _after - _before;
END $$;
SELECT cmp_ok(pg_temp.calls(format('SELECT * FROM find_offsets(%L, %L, NULL)', :'logs', :'partitions')), '<', 10::numeric,
              'offsets_need_no_call_per_partition');
SELECT is(pg_temp.calls(format('SELECT * FROM partition_tail(%s, 0)', :wide)), 1::numeric,
          'the_tail_of_a_quiet_partition_is_searched_once');
SELECT * FROM finish();
ROLLBACK;
