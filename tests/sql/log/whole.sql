-- append() of whole batches: sequence numbers wrap around and may start at any value.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 2) \g /dev/null

CREATE FUNCTION pg_temp.whole(_producer text, _epoch bigint, _first bigint, _count int DEFAULT 5) RETURNS text
LANGUAGE sql AS $$
  SELECT pg_temp.outcome(pg_temp.append('t', array_fill('x'::text, ARRAY[_count]), 0, _producer, _epoch, _first,
                                        _is_kafka_batch => true))
$$;

SELECT is(pg_temp.whole('a', 0, 11), 'appended 0-4', 'an_unknown_producer_may_begin_anywhere');
SELECT is(pg_temp.whole('a', 0, 16), 'appended 5-9', 'the_producer_continues_from_its_first_sequence');
SELECT is(pg_temp.whole('a', 0, 11), 'duplicate of 4', 'a_resent_batch_is_found_regardless_of_age');
SELECT is(pg_temp.whole('a', 0, 19, 2), 'duplicate of 9', 'a_resent_part_of_a_batch_is_found');
SELECT is(pg_temp.whole('a', 0, 22), 'gap, expected 21 got 22', 'a_gap_is_rejected');
SELECT is(pg_temp.whole('a', 0, 19), 'gap, expected 21 got 19', 'a_partly_stored_batch_is_rejected');
SELECT is(pg_temp.whole('a', 0, 6), 'gap, expected 21 got 6', 'a_batch_before_the_first_sequence_is_rejected');
SELECT is(pg_temp.whole('a', 1, 21), 'wrong first, expected 1 got 21', 'a_new_epoch_begins_at_1');
SELECT is(pg_temp.whole('a', 1, 1), 'appended 10-14', 'a_new_epoch_may_begin_at_the_first_sequence');
SELECT is(pg_temp.whole('a', 0, 21), 'stale epoch, current 1', 'the_new_epoch_fences_the_old_one');

SELECT is(pg_temp.whole('w', 0, 2147483640), 'appended 15-19', 'a_batch_near_the_maximum_sequence_is_appended');
SELECT is(pg_temp.whole('w', 0, 2147483645), 'appended 20-24', 'a_sequence_may_wrap_around_within_a_batch');
SELECT is(pg_temp.whole('w', 0, 2), 'appended 25-29', 'the_next_batch_follows_the_wraparound');
SELECT is(pg_temp.whole('w', 0, 7), 'appended 30-34', 'the_batch_after_that_follows_too');
SELECT is(pg_temp.whole('w', 0, 2147483645), 'duplicate of 24', 'earlier_batches_are_still_known');
SELECT is(pg_temp.whole('w', 0, 2), 'duplicate of 29', 'later_batches_are_known_too');
SELECT is(pg_temp.whole('w', 0, 13), 'gap, expected 12 got 13', 'a_later_gap_is_reported_in_client_sequence_numbers');

DELETE FROM record_batches WHERE producer_id = 'w';
INSERT INTO producer_states (log_id, partition, producer_id, producer_epoch, last_sequence, last_offset)
SELECT log_id, 0, 'w', 0, 2147483659, 34 FROM topic_definition('t');
SELECT is(pg_temp.whole('w', 0, 7), 'duplicate of 34', 'the_last_batch_outlives_its_records');
SELECT is(pg_temp.whole('w', 0, 2), 'gap, expected 12 got 2', 'earlier_ones_do_not');
SELECT is(pg_temp.whole('w', 0, 12), 'appended 15-19', 'the_kept_state_is_continued');
SELECT * FROM finish();
ROLLBACK;
