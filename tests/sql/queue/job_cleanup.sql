-- Job IDs and outcomes when records are deleted or compacted, or a queue is rewound.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
\ir ../retention_helpers.sql
SELECT no_plan();
SET client_min_messages = error;

-- A deleted topic
SELECT create_topic('gone', 1), pg_temp.publish('gone', 'g1', '1 h'), cancel_delayed('gone', pg_temp.id('g1')) \g /dev/null
SELECT drop_topic('gone'), pg_temp.run_steps('remove_old_logs()') \g /dev/null
SELECT is((SELECT count(*) FROM dropped_records), 0::bigint, 'dropped_records_are_deleted_with_their_topic');

-- Compaction
SELECT pg_temp.make('state', '{"cleanup.policy": "compact"}'), configure_queue('state', topic => 'state') \g /dev/null
SELECT pg_temp.publish('state', n), relay_outbox() FROM unnest('{a1,a2,a3 b1,a4,a5,a6}'::text[]) n \g /dev/null
SELECT cancel_job('state', 'state', pg_temp.id('a1')), pg_temp.take('state', 'state'), reject(pg_temp.receipt('state', 'a2')),
       pg_temp.acknowledge('state', 'a3 b1 a4 a5 a6'), relay_outbox(), pg_temp.compacted(0, 1) \g /dev/null
SELECT is(pg_temp.status('state', 'state', 'a1 a2 b1 a4 a6'), 'unknown dead/1/rejected by the worker completed unknown completed',
          'compaction_deletes_ids_and_outcomes_unless_a_record_or_a_dead_letter_remains');
SELECT is(pg_temp.take('again', 'state'), 'b1 a5 a6', 'the_remaining_records_keep_their_ids');

-- Compaction keeps the IDs of a batch while one of its records remains.
SELECT pg_temp.make('part', '{"cleanup.policy": "compact"}'), configure_queue('part', topic => 'part') \g /dev/null
SELECT pg_temp.publish('part', n), relay_outbox() FROM unnest('{p1 q1,p2,p3,p4}'::text[]) n \g /dev/null
SELECT cancel_job('part', 'part', pg_temp.id('p1')), pg_temp.take('part', 'part'), pg_temp.acknowledge('part', 'q1 p2 p3 p4'),
       pg_temp.compacted(0, 1) \g /dev/null
SELECT is(pg_temp.status('part', 'part', 'p1 q1'), 'unknown completed', 'a_cancelled_job_is_not_completed_after_compaction');
SELECT configure_queue('later', topic => 'part') \g /dev/null
SELECT is(pg_temp.status('later', 'part', 'p1 q1'), 'unknown waiting/0', 'a_compacted_job_is_not_waiting_in_a_new_queue');
SELECT pg_temp.take('later', 'part') \g /dev/null
SELECT is(pg_temp.status('later', 'part', 'p1'), 'unknown', 'nor_completed_when_that_has_passed_it');

-- Jobs that a queue skips
SELECT create_topic('skip', 1), pg_temp.publish('skip', 's0 s1 s2 s3 s4'), relay_outbox() \g /dev/null
SELECT advance_clock('10 ms'), set_group_configs(q, jsonb_build_object('share.auto.offset.reset', start), false, false), pg_temp.take(q, 'skip')
  FROM (VALUES ('latest', 'latest'), ('recent', 'by_duration:PT0.001S')) AS c (q, start) \g /dev/null
SELECT is(pg_temp.status(q, 'skip', 's0'), 'unknown', 'a_job_before_the_start_is_not_completed_' || q) FROM unnest('{latest,recent}'::text[]) q;
SELECT alter_queue_offsets('created', '{skip}', '{0}', '{1}', true) \g /dev/null
SELECT is(pg_temp.status('created', 'skip', 's0 s1'), 'unknown waiting/0', 'nor_is_one_before_an_initial_offset');
SELECT pg_temp.take('skip', 'skip', 3), pg_temp.acknowledge('skip', 's0'), reject(pg_temp.receipt('skip', 's2'), 'no') \g /dev/null
SELECT reset_offset('skip', 'skip', 0, '4', force => true) \g /dev/null
SELECT is(pg_temp.status('skip', 'skip', 's0 s1 s2 s3 s4'), 'completed unknown dead/1/no unknown waiting/0', 'a_reset_completes_no_job');
SELECT reset_offset('skip', 'skip', 0, '3') \g /dev/null
SELECT pg_temp.take('skip', 'skip'), pg_temp.acknowledge('skip', 's3') \g /dev/null
SELECT is(pg_temp.status('skip', 'skip', 's1 s3'), 'unknown completed', 'a_skipped_job_can_be_completed_after_a_rewind');
SELECT redrive('skip', 'skip'), pg_temp.take('skip', 'skip'), pg_temp.acknowledge('skip', 's2') \g /dev/null
SELECT is(pg_temp.status('skip', 'skip', 's2'), 'completed', 'or_after_a_redrive');
SELECT reset_offset('skip', 'skip', 0, 'earliest', force => true), reset_offset('skip', 'skip', 0, 'latest') \g /dev/null
SELECT is(pg_temp.status('skip', 'skip', 's2 s3'), 'unknown unknown', 'neither_stays_completed_if_it_is_rewound_and_skipped');

-- A queue that is rewound
SELECT create_topic('r', 1), pg_temp.publish('r', 'r0 r1 r2 r3 r4 r5'), relay_outbox(), pg_temp.take('r', 'r') \g /dev/null
SELECT reject(receipt, 'no') FROM held WHERE "group" = 'r' ORDER BY name \g /dev/null
SELECT discard('r', 'r', pg_temp.ids('r2')), reset_offset('r', 'r', 0, '1') \g /dev/null
SELECT cancel_job('r', 'r', pg_temp.id('r3')), pg_temp.take('r', 'r'), pg_temp.acknowledge('r', 'r1 r2') \g /dev/null
SELECT is(pg_temp.status('r', 'r', 'r0 r1 r2'), 'dead/1/no completed completed', 'a_replayed_job_loses_its_outcome');
SELECT reject(pg_temp.receipt('r', 'r4')), discard('r', 'r', pg_temp.ids('r4')), pg_temp.acknowledge('r', 'r5') \g /dev/null
SELECT is(redrive('r', 'r', pg_temp.ids('r3 r4 r5')), 0::bigint, 'an_earlier_dead_letter_does_not_revive_a_rewound_job');
SELECT is(pg_temp.take('r', 'r'), '', 'none_runs_twice');
SELECT is_empty($$SELECT FROM dead_letters WHERE id = ANY (pg_temp.ids('r1 r2 r3 r4 r5'))$$, 'none_remains_dead');

-- A redriven job of a topic that was created again
SELECT create_topic('n', 1), pg_temp.publish('n', 'old'), relay_outbox(), pg_temp.take('n', 'n') \g /dev/null
SELECT reject(pg_temp.receipt('n', 'old')), relay_outbox(), drop_topic('n'), create_topic('n', 1) \g /dev/null
SELECT configure_queue('n', topic => 'n'), pg_temp.publish('n', 'new'), relay_outbox(), pg_temp.take('n', 'n'), pg_temp.acknowledge('n', 'new'),
       redrive('n', 'n') \g /dev/null
SELECT is(pg_temp.status('n', 'n', 'old new'), 'waiting/0 completed', 'jobs_that_share_an_offset_have_their_own_states');
SELECT ok(NOT cancel_job('n', 'n', pg_temp.id('new')), 'the_completed_one_cannot_be_cancelled');
SELECT is(pg_temp.take('n', 'n'), 'old', 'the_redriven_one_runs');

-- DeleteRecords
SELECT create_topic('cut', 1), pg_temp.publish('cut', 'c1 c2 c3'), relay_outbox(), pg_temp.take('cut', 'cut') \g /dev/null
SELECT pg_temp.publish('cut', 'c4'), relay_outbox(), pg_temp.delete_records('cut', 1), configure_queue('cut', ordered => true) \g /dev/null
SELECT is((SELECT string_agg(text_of(payload), ' ' ORDER BY id) FROM jobs WHERE topic = 'cut'), 'c2 c3 c4',
          'the_view_has_the_rest_of_a_partly_deleted_delivery');
SELECT is(pg_temp.take('cut', 'cut'), '', 'those_jobs_block_their_keys');
SELECT configure_queue('cut', paused => true), pg_temp.delete_records('cut', 4) \g /dev/null
SELECT is((SELECT waiting::int FROM queues WHERE topic = 'cut'), 0, 'deleted_prefetched_jobs_are_not_waiting');
SELECT reject(pg_temp.receipt('cut', 'c1')) \g /dev/null
SELECT is(pg_temp.status('cut', 'cut', 'c1'), 'unknown', 'a_deleted_job_is_not_dead_because_it_gets_no_dead_letter');

SELECT * FROM finish();
ROLLBACK;
