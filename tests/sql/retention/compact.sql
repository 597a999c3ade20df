-- Compaction: which records are kept, when a pass runs, and the effect on consumers and producers.
-- pytest: gate
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();

SELECT is(pg_temp.compacted(), '0 0 0', 'without_topics_there_is_nothing_to_do');
SELECT count(*) FROM pg_temp.create_topic('d', 1) \g /dev/null
SELECT count(pg_temp.append('d', ARRAY[repeat('x', 99)], _keys => '{k}')) FROM generate_series(1, 9) \g /dev/null
SELECT is(pg_temp.compacted(0.01), '0 0 0', 'without_the_compact_policy_nothing_is_removed');

-- The rules, in rows of one record; the last record closes the segments before it.
CREATE FUNCTION pg_temp.keyed(_topic text, _records text[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  _record text;
BEGIN
  FOREACH _record IN ARRAY _records LOOP
    PERFORM pg_temp.append(_topic, ARRAY[split_part(_record, '=', 2)],
                           _keys => ARRAY[nullif(split_part(_record, '=', 1), '-')]);
  END LOOP;
END
$$;
CREATE FUNCTION pg_temp.close(_topic text) RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.append(_topic, ARRAY[repeat('.', 1000)])
$$;
CREATE FUNCTION pg_temp.shown(_topic text, _partition int DEFAULT 0) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(format('%s:%s=%s', r."offset", coalesce(convert_from(r.key, 'UTF8'), '-'),
                           convert_from(r.payload, 'UTF8')), ' ' ORDER BY r."offset")
    FROM pgcursus.raw_records r WHERE r.topic = _topic AND r.partition = _partition AND octet_length(r.payload) < 1000
$$;
SELECT count(*) FROM pg_temp.create_topic('t', 1, _cleanup_policy => 'compact') \g /dev/null
SELECT pg_temp.keyed('t', '{a=1,b=1,-=1,a=2,-=x,-=y,-=2,b=,c=1}') \g /dev/null
SELECT is(pg_temp.compacted(0.01, 1000), '0 0 0', 'the_active_segment_is_never_compacted');
SELECT pg_temp.close('t') \g /dev/null
SELECT pg_temp.append('t', '{late}', _keys => '{c}') \g /dev/null
SELECT is(pg_temp.compacted(0.001, 900), '2 2 4', 'superseded_records_are_removed');
SELECT is(pg_temp.shown('t'), '2:-=1 3:a=2 4:-=x 5:-=y 6:-=2 7:b= 8:c=1 10:c=late',
          'keyless_records_and_empty_payloads_stay_and_the_active_segment_supersedes_nothing');
SELECT is(pg_temp.bounds('t'), '0-11', 'the_bounds_do_not_move');
SELECT is(pg_temp.batches('t'), '2-2:1 3-3:1 4-4:1 5-5:1 6-6:1 7-7:1 8-8:1 9-9:1 10-10:1', 'empty_batches_are_removed');
SELECT is(pg_temp.compacted(0.01, 900), '0 0 0', 'nothing_is_left_to_do');
SELECT is((SELECT array_agg(r."offset") FROM read('t', 0, 0, 2) r), '{2,3}',
          'a_read_at_a_removed_offset_returns_the_next');
SELECT is((SELECT f.base_offset FROM fetch_batches((SELECT log_id FROM topic_definition('t')), 0, 1, 1, 1) f),
          2::bigint, 'clients_also_get_the_next_record');
SELECT is((SELECT array_agg(s.byte_count ORDER BY s.base_offset) FROM log_segments s
            WHERE s.log_id = (SELECT log_id FROM topic_definition('t'))), '{9,1000}', 'sizes_match_the_stored_data');
SELECT pg_temp.close('t') \g /dev/null
SELECT is(pg_temp.compacted(0.001, 900), '1 1 2', 'once_closed_it_does');
SELECT is(pg_temp.shown('t'), '2:-=1 3:a=2 4:-=x 5:-=y 6:-=2 7:b= 10:c=late', 'compaction_works_across_segments');

-- Segments that lose all their rows do not accumulate. Each of these records fills a segment.
SELECT count(*) FROM pg_temp.create_topic('emptied', 1, _cleanup_policy => 'delete,compact') \g /dev/null
SELECT pg_temp.keyed('emptied', '{a=1,a=2,a=3,b=1,a=4,a=5,a=6,c=1,c=2}') \g /dev/null
SELECT pg_temp.append('emptied', '{""}') \g /dev/null
SELECT pg_temp.keyed('emptied', '{d=11,d=22}') \g /dev/null
SELECT pg_temp.age('emptied', '9 days', 0, 4) \g /dev/null
SELECT pg_temp.compacted(0.001, 1) \g /dev/null
SELECT is(pg_temp.segments('emptied'), '0-3:0 3-4:2 4-6:0 6-7:2 7-8:0 8-9:2 9-10:0 10-11:3 11+3', 'adjacent_emptied_segments_become_one');
SELECT pg_temp.retain(_segment_bytes => 1) \g /dev/null
SELECT is(pg_temp.bounds('emptied'), '4-12', 'records_and_offsets_expire_as_they_would_have');
SELECT count(pg_temp.keyed('emptied', ARRAY['d=' || n])), max(pg_temp.compacted(0.001, 1)) FROM generate_series(10, 59) n \g /dev/null
SELECT pg_temp.compacted(0.001, 1) \g /dev/null
SELECT is(pg_temp.segments('emptied'), '4-6:0 6-7:2 7-8:0 8-9:2 9-10:0 10-60:0 60-61:3 61+3', 'updates_of_one_key_add_no_segments');

-- A producer's sequence is kept after its records are removed.
SELECT count(*) FROM pg_temp.create_topic('p', 1, _cleanup_policy => 'compact') \g /dev/null
SELECT pg_temp.append('p', '{1,2,3}', 0, 'idem', 1, 1, _keys => '{a,b,d}') \g /dev/null
SELECT pg_temp.append('p', '{4}', 0, 'free', 0, 7, _idempotent => false, _keys => '{a}') \g /dev/null
SELECT pg_temp.append('p', '{5,6}', _producer_ids => '{free,other}', _producer_epochs => '{0,0}',
                      _keys => '{b,a}') \g /dev/null
SELECT pg_temp.append('p', '{7}', _keys => '{c}') \g /dev/null
SELECT pg_temp.append('p', '{8}', _keys => '{b}') \g /dev/null
SELECT pg_temp.close('p') \g /dev/null
SELECT is(pg_temp.compacted(0.01, 900), '3 4 8', 'superseded_records_of_any_producer_are_removed');
SELECT is(pg_temp.shown('p'), '2:d=3 5:a=6 6:c=7 7:b=8', 'the_newest_record_of_a_producer_is_no_exception');
SELECT is(pg_temp.batches('p'), '0-2:1 4-5:1 6-6:1 7-7:1 8-8:1', 'a_batch_keeps_its_offsets');
SELECT is((SELECT r.sequence FROM read('p', 0, 0) r WHERE r."offset" = 2), 3::bigint, 'a_batch_keeps_its_sequences');
SELECT is((SELECT (b.first_sequence, b.last_sequence, b.offset_deltas, b.sequences)::text FROM record_batches b
            WHERE b.producer_id = 'idem'), '(1,3,{2},{3})', 'a_batch_keeps_its_sequence_range');
SELECT is(pg_temp.outcome(pg_temp.append('p', '{x}', 0, 'idem', 1, 1)), 'duplicate of 0',
          'a_duplicate_of_a_removed_record_gets_its_original_offset');
SELECT is(pg_temp.outcome(pg_temp.append('p', '{x}', 0, 'idem', 1, 5)), 'gap, expected 4 got 5', 'gaps_are_rejected');
SELECT is(pg_temp.outcome(pg_temp.append('p', '{x}', 0, 'idem', 1, 4, _keys => '{c}')), 'appended 9-9',
          'the_next_is_appended');
SELECT pg_temp.append('p', '{NULL}', _keys => '{d}') \g /dev/null
SELECT pg_temp.append('p', '{z}', 0, NULL, _keys => '{c}') \g /dev/null
SELECT pg_temp.close('p') \g /dev/null
SELECT is(pg_temp.compacted(0.001, 900), '3 3 6', 'all_records_of_a_producer_can_be_removed');
SELECT is(pg_temp.outcome(pg_temp.append('p', '{x}', 0, 'idem', 1, 4)), 'duplicate of 9', 'the_state_is_kept_all_the_same');
SELECT is(pg_temp.outcome(pg_temp.append('p', '{x}', 0, 'idem', 1, 2)), 'duplicate of 1', 'a_duplicate_of_an_earlier_record_is_detected');
SELECT is(pg_temp.outcome(pg_temp.append('p', '{x}', 0, 'idem', 1, 5)), 'appended 13-13', 'the_producer_continues_after_compaction');

-- Each run of a program has a new generated ID.
SELECT count(*) FROM pg_temp.create_topic('runs', 1, _cleanup_policy => 'compact') \g /dev/null
SELECT count(pg_temp.append('runs', ARRAY[n::text], 0, 'pgcursus-lib-000000000000000' || n, 0, 1, _keys => '{k}'))
  FROM generate_series(1, 3) n \g /dev/null
SELECT pg_temp.close('runs'), pg_temp.append('runs', '{late}', _keys => '{other}') \g /dev/null
SELECT pg_temp.compacted(0.001, 900) \g /dev/null
SELECT is(pg_temp.shown('runs'), '2:k=3 4:other=late', 'the_last_record_of_a_generated_id_is_not_kept');

-- The records of CRS2 transactions have no sequence numbers, and are compacted like any others.
SELECT count(*) FROM pg_temp.create_topic('x', 1, _cleanup_policy => 'compact') \g /dev/null
SELECT pg_temp.append('x', '{1}', _keys => '{k}') \g /dev/null
SELECT pg_temp.init('id') \g /dev/null
SELECT begin_transaction('id', pg_temp.producer('id'), 0, 60000) \g /dev/null
SELECT pg_temp.add('id', 0, 'x', 0, 1, '2', 'k'), pg_temp.add('id', 0, 'x', 0, 2, '3', 'k') \g /dev/null
SELECT pg_temp.finish('id', 0, true) \g /dev/null
SELECT pg_temp.append('x', '{4}', _keys => '{l}') \g /dev/null
SELECT pg_temp.close('x') \g /dev/null
SELECT is(pg_temp.compacted(0.001, 900), '2 2 4', 'committed_records_supersede_and_are_superseded');
SELECT pg_temp.init('id'), begin_transaction('id', pg_temp.producer('id'), 1, 60000), pg_temp.add('id', 1, 'x', 0, 1, NULL, 'l'),
       pg_temp.finish('id', 1, false) \g /dev/null
SELECT pg_temp.init('id'), begin_transaction('id', pg_temp.producer('id'), 2, 60000), pg_temp.add('id', 2, 'x', 0, 1, NULL, 'k'),
       pg_temp.finish('id', 2, true) \g /dev/null
SELECT pg_temp.close('x') \g /dev/null
SELECT is(pg_temp.compacted(0.001, 900), '2 2 3', 'a_deleted_value_and_an_aborted_tombstone_are_removed');
SELECT is((SELECT string_agg(concat_ws('=', r.key_text, r.payload_text), ' ' ORDER BY r."offset") FROM records('x') r WHERE r.key IS NOT NULL),
          'l=4 k', 'only_a_committed_tombstone_deletes_its_key');

-- Dirty ratio: no pass has seen any byte of the closed segments.
SELECT count(*) FROM pg_temp.create_topic('r', 1, _cleanup_policy => 'compact') \g /dev/null
SELECT pg_temp.keyed('r', '{k=1,k=2,k=3,k=4,k=5,-=0123456789}') \g /dev/null
SELECT pg_temp.close('r') \g /dev/null
SELECT is(pg_temp.compacted(1, 900), '0 0 0', 'at_the_ratio_nothing_is_removed');
SELECT is(pg_temp.compacted(0.99, 900), '4 4 8', 'above_the_ratio_it_is');

-- The last batch is kept intact even if some of its records are superseded.
SELECT count(*) FROM pg_temp.create_topic('whole', 1, _cleanup_policy => 'compact') \g /dev/null
SELECT pg_temp.append('whole', '{1,2,3,4}', _keys => '{k,k,k,k}'), pg_temp.age('whole', '10 days') \g /dev/null
SELECT pg_temp.compacted() \g /dev/null
SELECT lives_ok($$SELECT pg_temp.run_steps('compact_logs(0.5, 100, 604800000)')$$, 'the_last_record_does_not_prolong_a_pass');

-- Wide rows with every column.
SELECT count(*) FROM pg_temp.create_topic('w', 1, _cleanup_policy => 'compact') \g /dev/null
SELECT pg_temp.append('w', '{1,2,3,4}', _keys => '{a,b,NULL,a}', _timestamps => '{10,20,30,40}',
                      _metadata => '{m,n,o,p}', _schema_versions => '{1,2,3,4}', _producer_ids => '{NULL,q,q,NULL}',
                      _producer_epochs => '{0,1,2,3}', _sequences => '{9,8,7,6}', _event_ids => '{e,f,g,h}',
                      _payload_digests => '{d,d,d,d}',
                      _headers => ARRAY['{"h": "1"}', '{"h": "2"}', '{"h": "3"}', '{"h": "4"}']::jsonb[]) \g /dev/null
SELECT pg_temp.append('w', '{5}', _keys => '{b}') \g /dev/null
SELECT pg_temp.close('w') \g /dev/null
SELECT is(pg_temp.compacted(0.01, 900), '1 2 38', 'some_records_of_a_wide_batch_are_removed');
SELECT is((SELECT array_agg((r."offset", convert_from(r.payload, 'UTF8'), convert_from(r.key, 'UTF8'),
                             (extract(epoch FROM r."timestamp") * 1000)::int, r.producer_id, r.producer_epoch,
                             r.sequence, r.schema_version, r.metadata, r.headers ->> 'h')::text ORDER BY r."offset")
             FROM raw_records r WHERE r.topic = 'w' AND r."offset" < 4),
          ARRAY['(2,3,,30,q,2,7,3,o,3)', '(3,4,a,40,,3,6,4,p,4)'], 'all_of_the_others_stays');
SELECT is((SELECT (b.event_ids, b.payload_digests, b.byte_count)::text FROM record_batches b
            WHERE b.metadata IS NOT NULL), '("{g,h}","{d,d}",37)', 'every_column_of_a_row_is_compacted');
SELECT pg_temp.append('w', '{6}', _keys => '{a}') \g /dev/null
SELECT pg_temp.close('w') \g /dev/null
SELECT is(pg_temp.compacted(0.001, 900), '1 1 19', 'a_row_may_be_compacted_again');
SELECT is(pg_temp.shown('w'), '2:-=3 4:b=5 6:a=6', 'a_row_compacted_twice_keeps_its_offsets');

-- Null payloads.
SELECT count(*) FROM pg_temp.create_topic('n', 1, _cleanup_policy => 'compact') \g /dev/null
SELECT pg_temp.append('n', '{1,NULL,2,NULL}', _keys => '{a,a,b,b}') \g /dev/null
SELECT pg_temp.append('n', '{NULL}', _keys => '{a}') \g /dev/null
SELECT pg_temp.close('n') \g /dev/null
SELECT is(pg_temp.compacted(0.01, 900), '1 3 5', 'a_record_without_payload_is_the_newest_of_its_key');
SELECT is((SELECT string_agg(r."offset" || ':' || coalesce(length(r.payload)::text, 'none'), ' ' ORDER BY r."offset")
             FROM raw_records r WHERE r.topic = 'n'), '3:none 4:none 5:1000', 'a_record_without_payload_stays');

-- A tombstone is removed after consumers have had time to read it.
SELECT count(*) FROM pg_temp.create_topic('g', 1, _cleanup_policy => 'compact') \g /dev/null
SELECT pg_temp.alter('g', '{"delete.retention.ms": 3600000}') \g /dev/null
SELECT pg_temp.append('g', '{1,2,3}', _keys => '{a,b,a}'), pg_temp.append('g', '{NULL,NULL}', _keys => '{a,c}') \g /dev/null
SELECT pg_temp.close('g') \g /dev/null
SELECT is(pg_temp.compacted(0.01, 900), '1 2 4', 'deleted_keys_are_removed');
SELECT is(pg_temp.compacted(0.001, 900), '0 0 0', 'that_it_was_is_kept');
UPDATE latest_keys SET deleted_at = deleted_at - interval '61 minutes';
UPDATE cleaner_states SET deleted_since = deleted_since - interval '61 minutes';
SELECT is(pg_temp.compacted(1, 900), '0 0 0', 'for_that_alone_no_pass_runs_at_once');
UPDATE cleaner_states SET deleted_since = deleted_since - interval '61 minutes';
SELECT is(pg_temp.compacted(1, 900), '1 2 2', 'the_pass_runs_after_twice_the_time');
SELECT is((SELECT (u.keyed_bytes, u.latest_bytes, u.deleted_since)::text FROM cleaner_states u
            WHERE u.log_id = (SELECT log_id FROM topic_definition('g'))), '(2,2,)', 'the_totals_match_the_remaining_records');
SELECT is(pg_temp.bounds('g'), '0-6', 'compaction_leaves_the_end_offset_unchanged');

-- An empty key is a key, as in Kafka. (CRS2 stores its empty key as NULL.)
SELECT count(*) FROM pg_temp.create_topic('e', 1, _cleanup_policy => 'delete,compact') \g /dev/null
SELECT pg_temp.keyed('e', '{=1,-=2,=3,a=4,=5}'), pg_temp.close('e') \g /dev/null
SELECT pg_temp.compacted(0.001, 900) \g /dev/null
SELECT is(pg_temp.shown('e'), '1:-=2 3:a=4 4:=5', 'only_the_newest_record_with_the_empty_key_stays');
SELECT pg_temp.append('e', '{NULL}', _keys => '{""}'), pg_temp.close('e') \g /dev/null
SELECT pg_temp.compacted(0.0001, 900) \g /dev/null
SELECT is(pg_temp.shown('e'), '1:-=2 3:a=4', 'a_tombstone_deletes_the_empty_key');
SELECT pg_temp.close('e') \g /dev/null
SELECT pg_temp.retained(_bytes => 1000, _segment_bytes => 900) \g /dev/null
SELECT is((SELECT count(*) FROM latest_keys k WHERE k.log_id = (SELECT log_id FROM topic_definition('e'))),
          0::bigint, 'retention_removes_the_empty_key_from_the_index');

-- Kafka transactions, whose records have sequence numbers: committed records supersede, aborted records are removed.
SELECT count(*) FROM pg_temp.create_topic('k', 1, _cleanup_policy => 'compact') \g /dev/null
SELECT pg_temp.init('s') \g /dev/null
SELECT begin_transaction('s', pg_temp.producer('s'), 0, 60000), pg_temp.add('s', 0, 'k', 0, 1, '1', 'a') \g /dev/null
SELECT pg_temp.finish('s', 0, true), pg_temp.init('s') \g /dev/null
SELECT begin_transaction('s', pg_temp.producer('s'), 1, 60000), pg_temp.add('s', 1, 'k', 0, 1, '2', 'a') \g /dev/null
SELECT pg_temp.finish('s', 1, true), pg_temp.init('s') \g /dev/null
SELECT begin_transaction('s', pg_temp.producer('s'), 2, 60000), pg_temp.add('s', 2, 'k', 0, 1, '3', 'a') \g /dev/null
SELECT pg_temp.finish('s', 2, false) \g /dev/null
UPDATE record_batches b SET idempotent = true
 WHERE b.log_id = (SELECT log_id FROM topic_definition('k')) AND b.kind = 0 AND b.transaction_id IS NOT NULL;
SELECT pg_temp.close('k') \g /dev/null
SELECT is(pg_temp.compacted(0.01, 900), '2 2 4', 'changelogs_of_transactions_shrink');
SELECT is((SELECT string_agg(convert_from(r.payload, 'UTF8'), ' ') FROM read('k', 0) r WHERE r.key = 'a'), '2',
          'to_the_newest_that_was_committed');

-- Both policies.
SELECT count(*) FROM pg_temp.create_topic('b', 1, _cleanup_policy => 'delete,compact') \g /dev/null
SELECT pg_temp.keyed('b', '{a=1,a=2,b=1}') \g /dev/null
SELECT pg_temp.close('b') \g /dev/null
SELECT is(pg_temp.compacted(0.01, 900), '1 1 2', 'a_topic_with_both_policies_is_compacted');
SELECT is(pg_temp.retained(_bytes => 1000, _segment_bytes => 900), '2 2 4', 'a_topic_with_both_policies_is_trimmed');
SELECT is((SELECT count(*) FROM latest_keys k WHERE k.log_id = (SELECT log_id FROM topic_definition('b'))),
          0::bigint, 'state_of_removed_records_is_dropped');
SELECT pg_temp.keyed('b', '{a=3,a=4}') \g /dev/null
SELECT pg_temp.close('b') \g /dev/null
SELECT is(pg_temp.compacted(0.0001, 900), '1 1 2', 'compaction_continues_after_retention');
SELECT is(pg_temp.shown('b') || ' ' || pg_temp.bounds('b'), '5:a=4 3-7', 'compaction_sees_the_remaining_records');
SELECT is((SELECT (u.keyed_bytes, u.latest_bytes, u.closed_bytes)::text FROM cleaner_states u
            WHERE u.log_id = (SELECT log_id FROM topic_definition('b'))), '(2,2,1002)', 'the_sums_are_right');
SELECT pg_temp.age('b', '9 days') \g /dev/null
UPDATE log_segments SET last_appended_at = last_appended_at - interval '9 days';
SELECT pg_temp.retain(_roll_ms => 1) \g /dev/null
SELECT pg_temp.compacted(0.0001, 900) \g /dev/null
SELECT is((SELECT (u.keyed_bytes, u.latest_bytes)::text FROM cleaner_states u
            WHERE u.log_id = (SELECT log_id FROM topic_definition('b'))), '(0,0)', 'down_to_nothing');

-- Long keys.
SELECT count(*) FROM pg_temp.create_topic('l', 1, _cleanup_policy => 'compact') \g /dev/null
SELECT pg_temp.append('l', '{1,2,3}', _keys => ARRAY[repeat('k', 65000), repeat('k', 64999), repeat('k', 65000)]) \g /dev/null
SELECT pg_temp.close('l') \g /dev/null
SELECT is(pg_temp.compacted(0.01, 900), '1 1 65001', 'keys_of_any_length_are_distinguished');

-- Compares compaction of a random log with the same rules written as window functions.
SELECT setseed(0.29);
SELECT count(*) FROM pg_temp.create_topic('any', 3, _cleanup_policy => 'compact') \g /dev/null
SELECT count(pg_temp.append(
         'any', r.payloads, n % 3, _keys => r.keys, _producer_ids => r.producers,
         _producer_epochs => array_fill(0, ARRAY[cardinality(r.keys)]), _idempotent => false))
  FROM generate_series(1, 250) n,
       LATERAL (SELECT array_agg('v' || n || '.' || i) AS payloads,
                       array_agg(CASE WHEN random() < 0.9 THEN 'k' || floor(random() * 40)::int END) AS keys,
                       array_agg(CASE WHEN random() < 0.5 THEN 'p' || floor(random() * 20)::int END) AS producers
                  FROM generate_series(1, 1 + (n * 7) % 11) i) r \g /dev/null
UPDATE record_batches b SET transaction_id = -1
 WHERE b.log_id = (SELECT log_id FROM topic_definition('any')) AND b.base_offset % 7 = 0;
SELECT pg_temp.retain(_segment_bytes => 200) \g /dev/null
CREATE TEMPORARY TABLE expected AS
SELECT c.partition, c."offset", c.payload
  FROM (SELECT r.partition, r."offset", r.payload, r.key,
               r."offset" < u.active_base AS is_closed,
               count(*) FILTER (WHERE r."offset" < u.active_base)
                 OVER (PARTITION BY r.partition, r.key ORDER BY r."offset" DESC) AS newer_of_key
          FROM raw_records r
          JOIN topic_definition('any') t ON t.topic = r.topic
          JOIN cleaner_states u ON u.log_id = t.log_id AND u.partition = r.partition) c
 WHERE (c.is_closed AND c.key IS NOT NULL AND c.newer_of_key > 1) IS NOT TRUE;
SELECT cmp_ok((SELECT count(*) FROM expected), '<', (SELECT count(*) / 2 FROM raw_records WHERE topic = 'any'),
              'many_records_are_removable');
CREATE TEMPORARY TABLE before AS
SELECT (SELECT count(*) FROM raw_records r WHERE r.topic = 'any') AS records;
SELECT is(split_part(pg_temp.compacted(0.3, 200), ' ', 2)::bigint,
          (SELECT b.records FROM before b) - (SELECT count(*) FROM expected), 'many_records_are_removed');
SELECT is((SELECT count(*) FROM (SELECT partition, "offset", payload FROM raw_records WHERE topic = 'any'
                                 EXCEPT ALL TABLE expected) e), 0::bigint, 'no_removable_record_is_kept');
SELECT is((SELECT count(*) FROM (TABLE expected
                                 EXCEPT ALL SELECT partition, "offset", payload FROM raw_records WHERE topic = 'any') e),
          0::bigint, 'no_live_record_is_removed');

-- The recorded segments and keys match the stored batches.
CREATE FUNCTION pg_temp.faults() RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(', ',
    (SELECT 'segment at ' || min(s.base_offset)
       FROM log_segments s
      CROSS JOIN LATERAL (SELECT coalesce(sum(b.byte_count), 0) AS stored,
                                 coalesce(sum((SELECT sum(s) FROM unnest(record_sizes(b)) s)), 0) AS real
                            FROM record_batches b
                           WHERE b.log_id = s.log_id AND b.partition = s.partition
                             AND b.base_offset >= s.base_offset AND b.base_offset < s.end_offset) b
      WHERE s.byte_count <> b.stored OR b.stored <> b.real),
    (SELECT 'gap at ' || min(s.end_offset)
       FROM log_segments s JOIN cleaner_states u USING (log_id, partition)
      WHERE s.end_offset <> u.active_base AND (segment_at(s.log_id, s.partition, s.end_offset)).base_offset IS DISTINCT FROM s.end_offset),
    (SELECT 'sums of ' || min(u.log_id)
       FROM cleaner_states u
      WHERE (u.closed_bytes, u.keyed_bytes, u.latest_bytes) <>
            ((SELECT coalesce(sum(s.byte_count), 0) FROM log_segments s
               WHERE s.log_id = u.log_id AND s.partition = u.partition),
             (SELECT coalesce(sum(s.keyed_bytes), 0) FROM log_segments s
               WHERE s.log_id = u.log_id AND s.partition = u.partition),
             (SELECT coalesce(sum(k.byte_count), 0) FROM latest_keys k
               WHERE k.log_id = u.log_id AND k.partition = u.partition))),
    (SELECT 'keyed bytes of ' || min(u.log_id)
       FROM cleaner_states u
      WHERE u.keyed_bytes <>
            (SELECT coalesce(sum(coalesce(octet_length(r.payload), 0) + octet_length(r.key)), 0)
               FROM record_rows r
               JOIN partition_states p USING (log_id, partition)
              WHERE r.log_id = u.log_id AND r.partition = u.partition AND r."offset" >= p.earliest_offset
                AND r."offset" < u.indexed_offset AND r.key IS NOT NULL AND NOT r.is_control)),
    (SELECT 'keys: ' || count(*)
       FROM (SELECT log_id, partition, record_key, record_offset FROM latest_keys) k
       FULL JOIN (SELECT r.log_id, r.partition, short_key(r.key) AS record_key, max(r."offset") AS record_offset
                    FROM record_rows r
                    JOIN partition_states p USING (log_id, partition)
                    JOIN cleaner_states u USING (log_id, partition)
                   WHERE r."offset" >= p.earliest_offset AND r."offset" < u.indexed_offset AND r.key IS NOT NULL
                     AND NOT r.is_control
                   GROUP BY 1, 2, 3) n USING (log_id, partition, record_key, record_offset)
      WHERE k.record_key IS NULL OR n.record_key IS NULL
     HAVING count(*) > 0))
$$;
SELECT is(pg_temp.faults(), '', 'cleaner_state_matches_the_stored_batches');

-- Both policies, alternating in single steps while the log grows.
SELECT pg_temp.shorten_steps() \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('any', _cleanup_policy => 'delete,compact', _retention_bytes => 1000) \g /dev/null
CREATE FUNCTION pg_temp.churn(_rounds int) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _found text;
BEGIN
  FOR _n IN 1 .. _rounds LOOP
    PERFORM pg_temp.append('any', ARRAY['w' || _n, repeat('w', _n % 30)], _n % 3,
                           _keys => ARRAY['k' || floor(random() * 40)::int, 'n' || _n % 9],
                           _producer_ids => ARRAY['p' || floor(random() * 20)::int, NULL],
                           _producer_epochs => '{0,0}', _idempotent => false);
    CASE floor(random() * 4)::int
      WHEN 0 THEN PERFORM pgcursus_internal.retain_logs(168, -1, 200, 604800000);
      WHEN 1 THEN PERFORM pgcursus_internal.compact_logs(0.2, 200, 604800000);
      ELSE NULL;
    END CASE;
    IF _n % 20 = 0 THEN
      PERFORM pg_temp.retain(_segment_bytes => 200);
      _found := pg_temp.faults();
      IF _found <> '' THEN
        RETURN format('after %s rounds: %s', _n, _found);
      END IF;
    END IF;
  END LOOP;
  RETURN '';
END
$$;
SELECT is(pg_temp.churn(120), '', 'interleaved_retention_and_compaction_keep_the_log_consistent');
SELECT cmp_ok((SELECT min(p.earliest_offset) FROM partitions p WHERE p.topic = 'any'), '>', 0::bigint, 'retention_advanced_every_log_start_offset');
SELECT * FROM finish();
ROLLBACK;
