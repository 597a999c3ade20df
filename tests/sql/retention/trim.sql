-- Advancing the log start offset (DeleteRecords), to a batch boundary and into a batch.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();
CREATE FUNCTION pg_temp.trimmed(_topic text, _offset bigint, _partition int DEFAULT 0) RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', t.earliest_offset, CASE WHEN t.is_beyond THEN 'beyond' END)
    FROM trim_partitions(ARRAY[(SELECT log_id FROM topic_definition(_topic))], ARRAY[_partition], ARRAY[_offset]) t
$$;
CREATE FUNCTION pg_temp.values_of(_topic text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(r."offset" || convert_from(r.payload, 'UTF8'), ' ' ORDER BY r."offset") FROM read(_topic, 0, 0) r
$$;

SELECT count(*) FROM pg_temp.create_topic('t', 1) \g /dev/null
SELECT pg_temp.append('t', '{a,b,c}', 0, 'p', 1, 1) \g /dev/null
SELECT pg_temp.append('t', '{d,e,f,g}', 0, 'p', 1, 4, _keys => '{k,l,m,n}') \g /dev/null
SELECT is(pg_temp.trimmed('t', 0), '0', 'trimming_to_the_log_start_changes_nothing');
SELECT is(pg_temp.trimmed('t', 8), '0 beyond', 'trimming_past_the_end_changes_nothing');
SELECT is(pg_temp.trimmed('t', 0, 7), '', 'the_partition_must_exist');
SELECT is(pg_temp.trimmed('t', 5), '5', 'a_row_is_cut');
SELECT is(pg_temp.values_of('t') || ' ' || pg_temp.bounds('t'), '5f 6g 5-7', 'later_records_keep_their_offsets');
SELECT is((SELECT string_agg(convert_from(r.key, 'UTF8') || r.sequence, ' ' ORDER BY r."offset") FROM read('t', 0) r),
          'm6 n7', 'a_trimmed_batch_keeps_its_keys_and_sequences');
SELECT is(pg_temp.trimmed('t', 4), '5', 'the_log_start_offset_never_decreases');
SELECT is(pg_temp.outcome(pg_temp.append('t', '{d,e,f,g}', 0, 'p', 1, 4)), 'duplicate of 6', 'duplicates_are_still_known');
SELECT is(pg_temp.retained(), '1 3 3', 'trimmed_records_are_removed');
SELECT is(pg_temp.batches('t'), '5-6:2', 'untrimmed_records_stay');
SELECT is(pg_temp.trimmed('t', -1), '7', 'a_whole_partition_can_be_trimmed');
SELECT is(pg_temp.outcome(pg_temp.append('t', '{h}', 0, 'p', 1, 8)), 'appended 7-7', 'the_producer_continues');
SELECT is(pg_temp.values_of('t'), '7h', 'readers_continue_after_a_trim');

-- Segments are trimmed too.
SELECT count(*) FROM pg_temp.create_topic('s', 1, _cleanup_policy => 'delete,compact') \g /dev/null
SELECT count(pg_temp.append('s', ARRAY[repeat('x', 49), repeat('x', 49)], _keys => ARRAY['a', 'b' || n]))
  FROM generate_series(1, 6) n \g /dev/null
SELECT pg_temp.compacted(1, 200) \g /dev/null
SELECT is(pg_temp.segments('s'), '0-2:101 2-4:101 4-6:101 6-8:101 8-10:101 10+101', 'the_partition_has_six_segments_before_the_trim');
SELECT pg_temp.trimmed('s', 5) \g /dev/null
SELECT is(pg_temp.segments('s'), '5-6:51 6-8:101 8-10:101 10+101', 'a_segment_is_cut');
SELECT is((SELECT (u.closed_bytes, u.latest_bytes)::text FROM cleaner_states u
            WHERE u.log_id = (SELECT log_id FROM topic_definition('s'))), '(253,305)', 'the_sums_go_with_it');
SELECT pg_temp.trimmed('s', 11) \g /dev/null
SELECT is(pg_temp.segments('s'), '-: 11+51', 'the_active_segment_can_be_trimmed');
SELECT pg_temp.append('s', '{y}', _keys => '{z}') \g /dev/null
SELECT pg_temp.retain(_segment_bytes => 1000) \g /dev/null
SELECT is(pg_temp.segments('s') || ' ' || pg_temp.batches('s'), '-: 11+53 11-11:1 12-12:1', 'measuring_continues');

-- An erasure has removed the last record of a row, and the trim removes the others.
SELECT create_topic(t, 1), pg_temp.append(t, '{a,b,c}', _keys => '{k,l,m}') FROM unnest('{inner,final}'::text[]) t \g /dev/null
SELECT pg_temp.append('inner', '{d}'), erase('inner', 'm'), erase('final', 'm') \g /dev/null
SELECT pg_temp.trimmed('inner', 2), pg_temp.trimmed('final', 2) \g /dev/null
SELECT is(pg_temp.batches('inner') || ' ' || pg_temp.values_of('inner'), '3-3:1 3d', 'a_row_without_a_retained_record_is_deleted');
SELECT is(pg_temp.bounds('final') || ' ' || pg_temp.batches('final'), '2-3 2-2:1', 'a_marker_replaces_the_last_row');
SELECT is_empty('SELECT * FROM invariant_violations()', 'no_row_spans_the_log_start_offset');
SELECT is(pg_temp.outcome(pg_temp.append('final', '{d}')) || ' ' || pg_temp.values_of('final'), 'appended 3-3 3d',
          'the_log_continues_after_the_marker');

-- Records of an open transaction are kept until it ends.
SELECT count(*) FROM pg_temp.create_topic('x', 1) \g /dev/null
SELECT pg_temp.append('x', '{1,2}') \g /dev/null
SELECT pg_temp.init('id') \g /dev/null
SELECT begin_transaction('id', pg_temp.producer('id'), 0, 60000) \g /dev/null
SELECT pg_temp.add('id', 0, 'x', 0, 1, '3', 'k') \g /dev/null
SELECT pg_temp.finish('id', 0, true) \g /dev/null
SELECT is(pg_temp.trimmed('x', -1), (SELECT end_offset::text FROM describe_topic('x', 0)), 'records_of_finished_transactions_are_removed');

SELECT is((SELECT string_agg(format('%s/%s:%s', s.topic, s.partition, s.byte_count), ' ') FROM partition_sizes('{t,s,no}') s),
          's/0:53 t/0:1', 'sizes_are_reported');
SELECT * FROM finish();
ROLLBACK;
