-- Small batches are merged when they are copied out of their storage table, with no visible effect.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();
\o /dev/null
-- Each append takes a millisecond, because rows with the same append time are not merged.
CREATE FUNCTION pg_temp.wait() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM advance_clock('1 ms'); RETURN NULL; END $$;
CREATE TRIGGER wait AFTER INSERT ON record_batches_1 FOR EACH ROW EXECUTE FUNCTION pg_temp.wait();
SELECT pg_temp.create_topic(t, 1) FROM unnest('{plain,numbered,mixed,segments,late,many,far,headers}'::text[]) t;
SELECT pg_temp.create_topic('events', 1, _event_sourcing => true);
SELECT pg_temp.create_topic('latest', 1, _cleanup_policy => 'compact');

SELECT pg_temp.append('plain', '{a}');
SELECT pg_temp.append('plain', '{b,NULL}', _keys => '{k,""}', _headers => ARRAY['{"h": "1"}'::jsonb, NULL]);
SELECT pg_temp.append('plain', '{d,e}', 0, 'p', 2, 7, _idempotent => false, _metadata => '{m,n}', _keys => '{k,l}');
SELECT pg_temp.append('plain', '{f,g}', _producer_ids => '{q,r}', _producer_epochs => '{1,2}', _sequences => '{9,4}',
                      _schema_versions => '{3,NULL}');
SELECT pg_temp.append('plain', '{h}', _timestamps => '{1700000000000}');
SELECT pg_temp.append('plain', '{i,j}', _timestamps => '{1600000000000,NULL}');
SELECT pg_temp.append('numbered', '{a,b}', 0, v.producer, v.epoch, v.first)
  FROM (VALUES ('p', 1, 1), ('p', 1, 3), ('p', 1, 5), ('q', 1, 1), ('q', 2, 1), ('q', 2, 3)) AS v (producer, epoch, first);
SELECT pg_temp.append('mixed', ARRAY[p]) FROM unnest(ARRAY['a', 'b', repeat('c', 5000), 'd']) p;
SELECT pg_temp.init('tx');
SELECT pg_temp.begin_of('tx', 0) \gexec
SELECT pg_temp.add('tx', 0, 'mixed', 0, 1, 'e'), pg_temp.add('tx', 0, 'mixed', 0, 2, 'f'), pg_temp.finish('tx', 0, false);
SELECT pg_temp.append('many', ARRAY[repeat('x', 4000)]) FROM generate_series(1, 20);
SELECT pg_temp.append('headers', '{a}', _headers => ARRAY[jsonb_build_object('h', repeat('x', 50000))]) FROM generate_series(1, 2);
UPDATE partition_states SET (earliest_offset, end_offset) = (65534, 65534)
 WHERE log_id = (SELECT t.log_id FROM topic_definition('far') t);
SELECT pg_temp.append(t, '{a}', _keys => '{k}') FROM unnest('{far,late,latest}'::text[]) t, generate_series(1, 4);
SELECT pg_temp.append_events('events', '{k}', ARRAY[n]) FROM generate_series(1, 2) n;
SELECT pg_temp.retained(_segment_bytes => 1000000);
SELECT pg_temp.append('segments', '{abcde}') FROM generate_series(1, 6);
SELECT pg_temp.retained(_segment_bytes => 10);
SELECT pg_temp.append('late', '{b}') FROM generate_series(1, 2);
SELECT consume('workers', 'plain', 2);

-- All columns of each record, and the offset found for its timestamp.
CREATE VIEW pg_temp.seen AS
SELECT r.topic, r."offset", to_jsonb(r) - 'batch_offset' AS record, time_of_record(p.log_id, 0, r."offset"),
       (SELECT a.appended_at FROM append_time_at(p.log_id, 0, r."offset") a), p.last_appended_at,
       offset_at(r.topic, 0, r.appended_at) AS at, offset_at(r.topic, 0, r.appended_at + '1 us') AS behind,
       offset_at_timestamp(p.log_id, 0, extract(epoch FROM r."timestamp") * 1000),
       offset_of_max_timestamp(p.log_id, 0)
  FROM records r
  JOIN partitions p USING (topic, partition);
SET jit = off;
CREATE TEMP TABLE before AS TABLE pg_temp.seen;

SELECT rotate_storage_table(0);
UPDATE storage_tables SET state = 'moving' WHERE table_number = 1;
DO $$ BEGIN LOOP PERFORM move_batches(s, 1000000000) FROM storage_tables s WHERE s.state = 'moving'; EXIT WHEN NOT FOUND; END LOOP; END $$;
\o

SELECT is(pg_temp.batches('plain'), '0-6:7 7-9:3', 'rows_with_times_of_their_own_are_merged_and_those_without');
SELECT is(pg_temp.batches('numbered'), '0-5:6 6-7:2 8-11:4', 'an_idempotent_row_has_one_producer_and_epoch');
SELECT is(pg_temp.batches('mixed'), '0-1:2 2-2:1 3-3:1 4-4:1 5-5:1 6-6:1', 'large_rows_and_transactions_stay');
SELECT is(pg_temp.batches('segments'), '0-1:2 2-3:2 4-5:2', 'a_row_lies_in_one_segment');
SELECT is(pg_temp.batches('late'), '0-3:4 4-4:1 5-5:1', 'only_measured_segments_are_merged');
SELECT is(pg_temp.batches('far'), '65534-65535:2 65536-65537:2', 'a_row_has_one_running_max_timestamp');
SELECT is(pg_temp.batches('many'), '0-15:16 16-19:4', 'a_merged_row_is_bounded');
SELECT is(pg_temp.batches('headers'), '0-0:1 1-1:1', 'headers_count_however_well_they_are_compressed');
SELECT is(pg_temp.batches('events') || ' ' || pg_temp.batches('latest'), '0-0:1 1-1:1 0-0:1 1-1:1 2-2:1 3-3:1',
          'event_streams_and_compacted_topics_keep_their_rows');
SELECT bag_eq('TABLE pg_temp.seen', 'TABLE before', 'every_record_is_unchanged_and_found_by_timestamp');
SELECT is((SELECT count(*) FROM records WHERE topic = 'plain' AND batch_offset >= 3), 7::bigint, 'batch_offset_hides_nothing');
SELECT is((SELECT array_agg(c."offset") FROM consume('workers', 'plain', 2) c), '{2,3}', 'a_worker_continues_within_a_row');
SELECT is(pg_temp.outcome(pg_temp.append('numbered', '{a,b}', 0, 'p', 1, 3, _is_kafka_batch => true)), 'duplicate of 3',
          'a_duplicate_is_detected');
SELECT is(pg_temp.outcome(pg_temp.append('numbered', '{c}', 0, 'p', 1, 7)), 'appended 12-12', 'the_producer_continues_after_a_merge');

SELECT trim_partition(t.log_id, 0, 3) FROM topic_definition('plain') t \g /dev/null
SELECT bag_eq($$SELECT * FROM pg_temp.seen WHERE topic = 'plain' AND "offset" < 7$$,
              $$SELECT * FROM before WHERE topic = 'plain' AND "offset" BETWEEN 3 AND 6$$, 'a_merged_row_can_be_cut');
SELECT ok((SELECT bool_and(batch_is_consistent(b)) FROM record_batches b), 'all_rows_are_whole');
SELECT * FROM finish();
ROLLBACK;
