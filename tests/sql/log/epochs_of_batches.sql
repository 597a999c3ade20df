-- Reads return the exact epoch of each batch, at a cost that depends neither on the batches nor on the other epochs.
BEGIN;
\ir ../helpers.sql
\ir ../cost_helpers.sql
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 3) \g /dev/null
SELECT log_id AS t FROM topic_definition('t') \gset

-- The definition: a record belongs to the first epoch that ended after it.
CREATE FUNCTION pg_temp.epoch_of_offset(_partition int, _offset bigint) RETURNS int LANGUAGE sql AS $$
  SELECT coalesce(min(e.epoch), log_epoch()) FROM log_epoch_ends e WHERE e.partition = _partition AND e.end_offset > _offset
$$;

-- Partition 2 is rarely written, so many epochs end at the same offset. An append after the marker's removal records the end itself.
DO $$
DECLARE
  _choice float8;
BEGIN
  PERFORM setseed(0.25);
  FOR _step IN 1 .. 240 LOOP
    _choice := random();
    IF _step = 120 THEN
      PERFORM rotate_storage_table(0, true);
    ELSIF _choice < 0.25 THEN
      PERFORM begin_log_epoch();
    ELSIF _choice < 0.3 THEN
      DELETE FROM log_epoch_marker;
    ELSE
      PERFORM pg_temp.append('t', array_fill('v'::text, ARRAY[1 + floor(random() * 3)::int]), floor(random() * 2.2)::int);
    END IF;
  END LOOP;
END $$;
SELECT begin_log_epoch(), pg_temp.append('t', '{a}', 0), pg_temp.append('t', '{a}', 1) \g /dev/null
SELECT ok(bool_or(by_append) AND count(DISTINCT epoch) > 40, 'there_are_ends_of_both_kinds') FROM log_epoch_ends;

CREATE TEMP TABLE fetched AS
SELECT r.partition, r.from_offset, f.last_offset, f.batch_epoch
  FROM (SELECT n % 3 AS partition, floor(random() * partition_end(:t, n % 3))::bigint AS from_offset,
               ceil(200 ^ random())::bigint AS max_records
          FROM generate_series(1, 90) n) r,
       fetch_batches(:t, r.partition, r.from_offset, r.max_records, 100000) f;
SELECT cmp_ok(count(DISTINCT batch_epoch), '>', 30::bigint, 'the_fetches_span_many_epochs') FROM fetched;
SELECT is_empty('SELECT * FROM fetched WHERE batch_epoch IS DISTINCT FROM pg_temp.epoch_of_offset(partition, last_offset)',
                'a_fetched_batch_has_the_epoch_of_its_last_record');
SELECT ok(bool_and(batch_epoch = pg_temp.epoch_of_offset(partition, last_offset)) AND count(DISTINCT partition) >= 2,
          'so_has_a_batch_for_the_tail_cache')
  FROM fetch_tails(array_fill(:t::bigint, '{3}'), '{0,1,2}', '{0,0,0}', 100000);
SELECT trim_partition(:t, 0, 30), trim_partition(:t, 1, partition_end(:t, 1)) \g /dev/null
SELECT ok(bool_and(offset_epoch = pg_temp.epoch_of_offset(ordinal - 1, earliest_offset) AND NOT is_catching_up), 'and_a_listed_offset')
  FROM find_offsets(array_fill(:t::bigint, '{3}'), '{0,1,2}', NULL);

-- 50 batches in each of four epochs. After each of the first three, 500 epochs have no record.
SELECT count(*) FROM pg_temp.create_topic('long', 1) \g /dev/null
SELECT log_id AS long FROM topic_definition('long') \gset
SELECT count(pg_temp.append('long', '{a}')) FROM generate_series(1, 200) \g /dev/null
INSERT INTO log_epoch_ends SELECT :long, 0, log_epoch() + n, false, 50 * (1 + n / 500) FROM generate_series(0, 1499) n;
INSERT INTO log_epochs (epoch) SELECT log_epoch() + n FROM generate_series(1, 1500) n;
SELECT cmp_ok(pg_temp.reads('log_epoch_ends', format(query, :long)), '<=', 4, name)
  FROM (VALUES ('SELECT FROM fetch_batches(%s, 0, 0, 1000, 100000)', 'a_fetch_reads_one_end_for_each_epoch_of_its_batches'),
               ('SELECT FROM fetch_batches(%s, 0, 199, 1000, 100000)', 'a_fetch_at_the_tail_passes_no_earlier_epochs'),
               ('SELECT FROM fetch_tails(ARRAY[%s], ''{0}'', ''{140}'', 100000)', 'nor_does_the_tail_cache'),
               ('SELECT FROM find_offsets(ARRAY[%s], ''{0}'', ''{-6}'')', 'nor_does_an_offset_lookup'),
               ('SELECT FROM fetch_batches(%s, 0, 200, 1, 1, _known_epoch => log_epoch() - 1)', 'nor_does_the_end_of_an_epoch')) c (query, name);
SELECT * FROM finish();
ROLLBACK;
