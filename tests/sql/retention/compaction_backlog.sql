-- The compaction backlog: which bytes it counts, when it ends the pauses, and how partitions share the work.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();

-- Appends rows of one record, each of _size bytes. The keys are one character, and repeat after _keys records.
CREATE FUNCTION pg_temp.fill(_topic text, _rows int, _keys int DEFAULT 1, _size int DEFAULT 100) RETURNS void LANGUAGE sql AS $$
  SELECT count(pg_temp.append(_topic, ARRAY[repeat('x', _size - 1)], _keys => ARRAY[chr(65 + n % _keys)]))
    FROM generate_series(1, _rows) n
$$;
-- A compacted topic in which each row of fill() is a segment.
CREATE FUNCTION pg_temp.compacted_topic(_topic text, _configs jsonb DEFAULT '{}') RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.make(_topic, '{"cleanup.policy": "compact"}' || _configs)
$$;
CREATE FUNCTION pg_temp.backlog(_topic text) RETURNS int LANGUAGE sql AS $$
  SELECT s.compaction_backlog_bytes FROM topic_size_stats() s WHERE s.topic = _topic
$$;
CREATE FUNCTION pg_temp.cleaner(_topic text) RETURNS cleaner_states LANGUAGE sql AS $$
  SELECT u FROM cleaner_states u JOIN topic_definitions t USING (log_id) WHERE t.name = _topic
$$;
UPDATE housekeeping_settings SET log_segment_bytes = 100;

-- ---- what counts

SELECT pg_temp.make('deleted'), pg_temp.fill('deleted', 5) \g /dev/null
SELECT is(pg_temp.backlog('deleted'), NULL, 'a_topic_that_is_not_compacted_has_no_backlog');
SELECT pg_temp.compacted_topic('t') \g /dev/null
SELECT is(pg_temp.backlog('t'), 0, 'an_empty_topic_has_none');
SELECT pg_temp.fill('t', 1, _size => 500) \g /dev/null
SELECT is(pg_temp.backlog('t'), 0, 'the_active_segment_does_not_count');
SELECT pg_temp.fill('t', 10, 10) \g /dev/null
SELECT is(pg_temp.backlog('t'), 1400, 'segments_count_before_housekeeping_has_rolled_them');
SELECT pg_temp.retained() \g /dev/null
SELECT is(pg_temp.backlog('t'), 1400, 'and_afterwards');
SELECT pg_temp.compacted(1) \g /dev/null
SELECT is(pg_temp.backlog('t'), 0, 'indexed_segments_with_distinct_keys_do_not_count');
SELECT pg_temp.fill('t', 1, 10), pg_temp.compacted(1) \g /dev/null
SELECT is(pg_temp.backlog('t'), 1500, 'indexed_segments_count_if_a_pass_is_due');
SELECT pg_temp.compacted() \g /dev/null
SELECT is(pg_temp.backlog('t'), 0, 'a_pass_ends_the_backlog');
SELECT pg_temp.fill('t', 10) \g /dev/null
SELECT is(pg_temp.backlog('t'), 0, 'bytes_below_the_dirty_ratio_do_not_count');
SELECT pg_temp.alter('t', '{"max.compaction.lag.ms": "3600000"}'), pg_temp.let_pass('2 hours') \g /dev/null
SELECT is(pg_temp.backlog('t'), 1100, 'they_count_after_the_maximum_lag');
SELECT pg_temp.alter('t', '{"max.compaction.lag.ms": "999999999"}'), pg_temp.fill('t', 1) \g /dev/null
SELECT is(pg_temp.backlog('t'), 1100, 'they_count_above_the_dirty_ratio');

SELECT pg_temp.compacted_topic('timed', '{"segment.ms": "3600000", "segment.bytes": "10000000"}'), pg_temp.fill('timed', 5) \g /dev/null
SELECT is(pg_temp.backlog('timed'), 0, 'a_segment_does_not_count_before_its_time');
SELECT pg_temp.let_pass('2 hours'), pg_temp.fill('timed', 3) \g /dev/null
SELECT is(pg_temp.backlog('timed'), 500, 'a_segment_that_is_due_to_roll_counts_without_the_next_one');

SELECT pg_temp.compacted_topic('young', '{"min.compaction.lag.ms": "3600000"}'), pg_temp.fill('young', 5) \g /dev/null
SELECT is(pg_temp.backlog('young'), 0, 'records_within_the_minimum_lag_do_not_count');
SELECT pg_temp.let_pass('2 hours'), pg_temp.fill('young', 20) \g /dev/null
SELECT is(pg_temp.backlog('young'), 400, 'older_records_count_except_for_a_segment_whose_end_is_unknown');
SELECT pg_temp.retained() \g /dev/null
SELECT is(pg_temp.backlog('young'), 500, 'only_the_older_segments_count');
SELECT pg_temp.compacted() \g /dev/null
SELECT is(pg_temp.backlog('young'), 0, 'nothing_remains_after_their_pass');

SELECT pg_temp.compacted_topic('open'), pg_temp.fill('open', 3), pg_temp.init('id') \g /dev/null
SELECT begin_transaction('id', pg_temp.producer('id'), 0, 60000) \g /dev/null
SELECT pg_temp.add('id', 0, 'open', 0, 1, 'v', 'k') \g /dev/null
SELECT pg_temp.fill('open', 10), pg_temp.retained() \g /dev/null
SELECT is(pg_temp.backlog('open'), 300, 'records_after_an_open_transaction_do_not_count');
INSERT INTO queue_holds SELECT t.log_id, 0, 1, 'compaction', now(), 3 FROM topic_definition('open') t;
SELECT is(pg_temp.backlog('open'), 0, 'records_that_a_queue_holds_do_not_count');
SELECT pg_temp.compacted() \g /dev/null

-- ---- pauses

SELECT pg_temp.shorten_steps() \g /dev/null
CREATE FUNCTION pg_temp.is_ever_behind() RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  _step       record;
  _was_behind boolean := false;
BEGIN
  LOOP
    _step := run_housekeeping_task('compaction');
    _was_behind := _was_behind OR _step.is_behind;
    EXIT WHEN NOT _step.more;
  END LOOP;
  RETURN _was_behind;
END
$$;
SELECT pg_temp.compacted_topic('small'), pg_temp.fill('small', 50) \g /dev/null
SELECT is(pg_temp.is_ever_behind(), false, 'a_small_backlog_keeps_the_pauses');
SELECT pg_temp.compacted_topic('large' || n), pg_temp.fill('large' || n, 50, _size => 90000) FROM generate_series(1, 2) n \g /dev/null
SELECT is(pg_temp.is_ever_behind(), true, 'a_large_backlog_of_all_partitions_together_ends_them');
SELECT is((SELECT is_behind FROM run_housekeeping_task('compaction')), false, 'they_return_when_it_is_done');

-- ---- turns

-- Runs steps until a condition holds. After each one, the topic `busy` gets more segments than a step can index.
CREATE FUNCTION pg_temp.holds_beside_a_busy_topic(_condition text, _review_ms bigint) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  _holds boolean;
  _ahead bigint;
BEGIN
  FOR _step IN 1 .. 1000 LOOP
    _ahead := partition_end((topic_definition('busy')).log_id, 0) - coalesce((pg_temp.cleaner('busy')).indexed_offset, 0);
    PERFORM pg_temp.fill('busy', (100 - _ahead)::int);
    PERFORM compact_logs(0.5, 100, 604800000, _review_ms);
    EXECUTE 'SELECT ' || _condition INTO _holds;
    EXIT WHEN _holds;
  END LOOP;
  RETURN _holds;
END
$$;
SELECT pg_temp.compacted_topic('busy'), pg_temp.compacted_topic('quiet'), pg_temp.compacted_topic('late'), pg_temp.fill('quiet', 3) \g /dev/null
SELECT ok(pg_temp.holds_beside_a_busy_topic($$(pg_temp.cleaner('quiet')).cleaned_offset = 2$$, 300000),
          'a_busy_partition_does_not_starve_another');
SELECT pg_temp.fill('late', 3) \g /dev/null
UPDATE housekeeping_progress SET due_at = due_at - interval '6 minutes' WHERE task = 'compaction';
SELECT ok(pg_temp.holds_beside_a_busy_topic($$(pg_temp.cleaner('late')).cleaned_offset = 2$$, 300000),
          'nor_one_whose_work_arrives_later');
SELECT ok(pg_temp.holds_beside_a_busy_topic($$(pg_temp.cleaner('busy')).cleaned_offset > 0$$, 300000),
          'a_partition_reaches_its_pass_although_indexing_never_catches_up');

SELECT pg_temp.alter('busy', '{"cleanup.policy": "delete"}'), pg_temp.compacted() \g /dev/null
SELECT is_empty('TABLE compaction_queue', 'a_topic_that_is_no_longer_compacted_leaves_the_queue');
SELECT * FROM finish();
ROLLBACK;
