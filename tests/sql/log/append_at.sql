-- Appending at given offsets, as an import does, together with retention, compaction and storage table rotation.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
SET LOCAL search_path = pgcursus_internal, pgcursus, public;
SELECT no_plan();

CREATE FUNCTION pg_temp.log(_topic text) RETURNS bigint
LANGUAGE sql AS $$ SELECT t.log_id FROM topic_definition(_topic) t $$;

-- Appends records of the given age. Each payload is 'v' and the offset.
CREATE FUNCTION pg_temp.put(
  _topic text, _offsets bigint[], _age interval DEFAULT '0', _key bytea DEFAULT 'k', _is_stamped boolean DEFAULT false)
RETURNS timestamptz
LANGUAGE sql AS $$
  SELECT append_at(pg_temp.log(_topic), 0, _offsets[1], CASE WHEN count(*) > 1 THEN array_agg((o - _offsets[1])::int) END,
                   sum(record_size(_key, p))::int, max(ms), _is_stamped, array_agg(p), array_agg(_key),
                   array_agg(ms))
    FROM unnest(_offsets) o, convert_to('v' || o, 'UTF8') p, unix_ms(now() - _age) ms
$$;

CREATE FUNCTION pg_temp.offsets(_topic text) RETURNS bigint[]
LANGUAGE sql AS $$ SELECT ARRAY(SELECT r."offset" FROM read(_topic, 0, 0, 100) r) $$;

-- ---- offsets

SELECT pg_temp.make('t') \g /dev/null
SELECT skip_to_offset(pg_temp.log('t'), 0, 100, true) \g /dev/null
SELECT is(pg_temp.bounds('t'), '100-100', 'an_empty_partition_can_start_above_zero');
SELECT pg_temp.put('t', '{102,103,107}'), pg_temp.put('t', '{5000000000}') \g /dev/null
SELECT is(pg_temp.contents('t'), '102:v102 103:v103 107:v107 5000000000:v5000000000', 'records_keep_their_offsets');
SELECT is(pg_temp.bounds('t'), '100-5000000001', 'a_gap_does_not_move_the_log_start');
SELECT throws_like($$SELECT pg_temp.put('t', '{5000000000}')$$, '%its log end offset is 5000000001', 'an_offset_is_used_once');
SELECT throws_like($$SELECT pg_temp.put('t', '{6000000001,6000000001}')$$, 'invalid offset deltas%', 'offsets_must_increase');
SELECT throws_like($$SELECT pg_temp.put('none', '{1}')$$, '%it does not exist', 'the_partition_must_exist');
SELECT skip_to_offset(pg_temp.log('t'), 0, 5000000010, true), skip_to_offset(pg_temp.log('t'), 0, 7, false) \g /dev/null
SELECT is(pg_temp.bounds('t'), '100-5000000010', 'skipping_keeps_the_records_and_never_goes_back');
SELECT is(pg_temp.offsets('t'), '{102,103,107,5000000000}', 'a_consumer_does_not_see_the_marker');
SELECT is((SELECT count(*) FROM consume('g', 't', 100)), 4::bigint, 'a_group_reads_across_the_gaps');
SELECT is(pg_temp.committed('g', 't'), 5000000010, 'and_reaches_the_end');
SELECT is(pg_temp.outcome(pg_temp.append('t', '{new}')), 'appended 5000000010-5000000010', 'producers_continue_at_the_end');
SELECT is((SELECT count(*) FROM record_batches b WHERE NOT batch_is_consistent(b)), 0::bigint, 'the_rows_are_consistent');

-- ---- times

SELECT pg_temp.make('times') \g /dev/null
SELECT is(unix_ms(pg_temp.put('times', '{0}', '3 days', _is_stamped => true)), unix_ms(now() - interval '3 days'),
          'the_timestamp_becomes_the_append_time');
SELECT is(unix_ms(pg_temp.put('times', '{1}', '4 days', _is_stamped => true)), unix_ms(now() - interval '3 days'),
          'append_times_do_not_decrease');
SELECT ok(pg_temp.put('times', '{2}', '-1 year') <= clock_timestamp(), 'append_times_are_not_in_the_future');
SELECT is(ARRAY(SELECT unix_ms(r."timestamp") FROM read('times', 0, 0, 10) r),
          ARRAY(SELECT unix_ms(now() - a) FROM unnest('{3 days,4 days,-1 year}'::interval[]) a), 'timestamps_are_kept');
SELECT is(ARRAY(SELECT b.timestamps IS NULL FROM record_batches b WHERE b.log_id = pg_temp.log('times') ORDER BY b.base_offset),
          '{t,f,f}', 'a_log_append_time_keeps_its_type_where_it_can');

-- ---- retention

SELECT pg_temp.make('r', '{"retention.ms": 86400000, "segment.ms": 3600000}') \g /dev/null
SELECT skip_to_offset(pg_temp.log('r'), 0, 10, true), pg_temp.put('r', '{10,12}', '3 days'),
       skip_to_offset(pg_temp.log('r'), 0, 15, false), pg_temp.put('r', '{20,22}', '20 hours') \g /dev/null
SELECT pg_temp.retained() \g /dev/null
SELECT is(pg_temp.bounds('r'), '15-23', 'retention_counts_from_the_original_time');
SELECT is(pg_temp.offsets('r'), '{20,22}', 'the_log_start_may_be_in_a_gap');
SELECT pg_temp.let_pass('5 hours'), pg_temp.retained() \g /dev/null
SELECT is(pg_temp.bounds('r'), '23-23', 'the_end_outlives_the_records');
SELECT skip_to_offset(pg_temp.log('r'), 0, 30, true), pg_temp.put('r', '{31}', '2 days'), pg_temp.retained() \g /dev/null
SELECT is(pg_temp.bounds('r'), '32-32', 'an_old_record_wakes_the_retention_of_an_idle_partition');

-- ---- compaction

SELECT pg_temp.make('c', '{"cleanup.policy": "compact"}') \g /dev/null
SELECT pg_temp.put('c', '{3,9}', '1 hour', 'a'), skip_to_offset(pg_temp.log('c'), 0, 12, false),
       pg_temp.put('c', '{20,25,26}', '1 hour', 'b'), pg_temp.put('c', '{40}', '1 hour', 'a'),
       skip_to_offset(pg_temp.log('c'), 0, 50, false) \g /dev/null
SELECT pg_temp.compacted(0, 1, 0) \g /dev/null
SELECT is(pg_temp.offsets('c'), '{26,40}', 'compaction_keeps_the_latest_record_of_each_key');
SELECT is(pg_temp.bounds('c'), '0-50', 'and_the_end');

-- ---- storage table rotation

SELECT pg_temp.make('s') \g /dev/null
SELECT pg_temp.put('s', '{0}', '3 hours'), skip_to_offset(pg_temp.log('s'), 0, 2, false), pg_temp.put('s', '{2}', '2 hours'),
       pg_temp.put('s', '{3}', '1 hour'), pg_temp.put('s', '{9}'), pg_temp.retained(168, -1, 1000000) \g /dev/null
SELECT ok(rotate_storage_table(0, _force => true), 'the_table_rotates');
SELECT throws_like($$SELECT pg_temp.put('s', '{9}')$$, '%its log end offset is 10', 'the_end_is_found_in_an_older_table');
SELECT pg_temp.put('s', '{20}') \g /dev/null
UPDATE storage_tables SET (state, needed_bytes, due_at) = ('moving', 1, '-infinity') WHERE state = 'closed';
SELECT pg_temp.run_steps('maintain_storage_tables(1e12::bigint, 1e9::bigint, 168, -1, 1000000, 1e12::bigint)') \g /dev/null
SELECT is((SELECT count(*) FROM ONLY record_batches b WHERE b.log_id = pg_temp.log('s')), 4::bigint, 'the_rows_have_moved');
SELECT is(pg_temp.batches('s'), '0-0:1 1-1:1 2-3:2 9-9:1 20-20:1', 'rows_are_not_merged_across_a_marker_or_a_gap');
SELECT is(pg_temp.offsets('s'), '{0,2,3,9,20}', 'the_records_survive_the_rotation');
SELECT delete_topic('s', false) \g /dev/null
SELECT pg_temp.run_steps('remove_old_logs()'), begin_storage_step(0, 'closed', 'delete') \g /dev/null
SELECT pg_temp.run_steps('maintain_storage_tables(1e12::bigint, 1e9::bigint, 168, -1, 1000000, 1e12::bigint)') \g /dev/null
SELECT is((SELECT count(*) FROM ONLY record_batches b WHERE b.log_id NOT IN (SELECT t.log_id FROM topic_definitions t)),
          0::bigint, 'a_deleted_topic_takes_its_markers_with_it');

SELECT * FROM finish();
ROLLBACK;
