-- Transactions with more partitions than one database transaction writes markers for: prepare, continue, finish.
BEGIN;
\ir ../helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 7) \g /dev/null

CREATE FUNCTION pg_temp.opened(_id text, _partitions int, _topic text DEFAULT 't') RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_temp.init(_id);
  EXECUTE pg_temp.begin_of(_id, 0);
  FOR _p IN 0 .. _partitions - 1 LOOP
    PERFORM pg_temp.add(_id, 0, _topic, _p, 1, _id);
  END LOOP;
  RETURN pg_temp.status(_id);
END
$$;
-- For a transactional id, returns the markers written and the partitions that still block readers.
CREATE FUNCTION pg_temp.progress(_id text) RETURNS text LANGUAGE sql AS $$
  SELECT format('%s marked, %s held', count(p.marker_offset), count(*) FILTER (WHERE NOT p.resolved))
    FROM transaction_partitions p JOIN transaction_states t USING (transaction_id)
   WHERE t.transactional_id = _id
$$;

SELECT is(pg_temp.opened('a', 7), 'open 7 7 0', 'a_transaction_of_seven_partitions');
SELECT is(pg_temp.finish('a', 0, true, _batch => 3), 'more prepare_commit', 'its_commit_takes_several_steps');
SELECT is(pg_temp.progress('a'), '3 marked, 7 held', 'no_partition_is_released_before_the_last');
SELECT is(pg_temp.status('a'), 'prepare_commit 7 7 0', 'the_decision_is_there_and_the_counts_are_frozen');
SELECT is(pg_temp.finish('a', 0, false), 'transaction_not_abortable {"state": "prepare_commit", "transactional_id": "a"}',
          'it_cannot_be_aborted_any_more');
SELECT is(pg_temp.add('a', 0, 't', 0, 2, 'x'), 'not open 1', 'a_committing_transaction_accepts_no_records');
SELECT is(pg_temp.error_of($$SELECT pg_temp.init('a')$$) ->> 'code', 'transaction_committing',
          'a_new_epoch_does_not_abort_a_committing_transaction');
UPDATE transaction_states SET deadline = clock_timestamp();
SELECT is(pg_temp.status('a'), 'prepare_commit 7 7 0', 'its_deadline_does_not_matter_any_more');
SELECT is((SELECT count(*) FROM read('t', 6)), 0::bigint, 'readers_see_nothing_yet');
SELECT is(pg_temp.finish('a', 0, true, _batch => 3), 'more prepare_commit', 'a_second_step_does_not_finish_the_commit');
SELECT is(pg_temp.progress('a'), '6 marked, 7 held', 'the_second_step_marks_three_more_partitions');
SELECT is((SELECT (e.state, cardinality(e.log_ids), e.end_offsets)::text
             FROM end_transaction('a', pg_temp.producer('a'), 0, true, NULL, 3) e),
          '(committed,7,"{2,2,2,2,2,2,2}")', 'the_last_step_names_all_partitions');
SELECT is(pg_temp.progress('a'), '7 marked, 0 held', 'the_last_step_releases_the_partitions');
SELECT is((SELECT count(*) FROM read('t', 6)), 1::bigint, 'now_readers_see_it');
SELECT is(pg_temp.finish('a', 0, true, _batch => 3), 'committed 7 0', 'a_retry_returns_the_same_result');
SELECT is((SELECT count(*) FROM raw_records WHERE is_control), 7::bigint, 'there_is_one_marker_a_partition');

SELECT is(pg_temp.opened('b', 5), 'open 5 5 0', 'another_large_transaction_is_open');
SELECT is(pg_temp.init('b', 2), 'more', 'a_new_epoch_aborts_it_step_by_step');
SELECT is((SELECT producer_epoch FROM producers WHERE transactional_id = 'b'), 0::bigint, 'the_old_epoch_stays_until_the_abort_completes');
SELECT is(pg_temp.status('b', 2), 'more prepare_abort', 'any_request_for_it_continues_the_end');
SELECT is(pg_temp.status('b', 2), 'aborted 5 5 0', 'the_abort_completes');
SELECT is(pg_temp.init('b', 2), pg_temp.producer('b') || ' 1', 'the_new_epoch_begins_after_the_abort');

SELECT is(pg_temp.opened('c', 5), 'open 5 5 0', 'one_that_is_left_half_committed');
SELECT is(pg_temp.finish('c', 0, true, _batch => 2), 'more prepare_commit', 'a_broker_begins_a_large_commit');
SELECT is((SELECT (a.done, a.more)::text FROM abort_overdue_transactions(2) a), '(0,f)',
          'housekeeping_gives_the_broker_some_time');
UPDATE transaction_states SET changed_at = changed_at - interval '11 seconds' WHERE transactional_id = 'c';
SELECT is((SELECT (a.done, a.more)::text FROM abort_overdue_transactions(2) a), '(1,t)', 'housekeeping_continues_the_commit');
UPDATE transaction_states SET changed_at = changed_at - interval '11 seconds' WHERE transactional_id = 'c';
SELECT is((SELECT (a.done, a.more)::text FROM abort_overdue_transactions(2) a), '(1,t)', 'housekeeping_takes_another_step');
SELECT is(pg_temp.status('c'), 'committed 5 5 0', 'housekeeping_completes_the_commit');
SELECT is((SELECT count(*) FROM transaction_partitions WHERE NOT resolved), 0::bigint, 'the_committed_transaction_blocks_no_reader');

-- Changes that are part of a commit batch.
SELECT count(*) FROM pg_temp.create_topic('wide', 257) \g /dev/null
SELECT is(pg_temp.opened('w', 257, 'wide'), 'open 257 257 0', 'a_transaction_of_257_partitions');
SELECT throws_ok($$SELECT lock_changes('{w}', '{w}', '{}')$$, '54000', NULL, 'a_large_one_ends_alone');
SELECT lives_ok($$SELECT lock_changes('{w}', '{}', '{g}')$$, 'other_changes_share_a_commit_batch');
SELECT * FROM finish();
ROLLBACK;
