-- Order per key. The first letter of a job's name is its key.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
SELECT no_plan();
SET client_min_messages = error;
SELECT pg_temp.create_topic(t, 1) FROM unnest('{t,s,r}'::text[]) t \g /dev/null
SELECT configure_queue('g', ordered => true, max_attempts => 3) \g /dev/null
SELECT pg_temp.publish('t', 'a1 a2 b1 _1 _2 a3 b2 a4 a5'), relay_outbox() \g /dev/null

SELECT is(pg_temp.take('g', 't'), 'a1 b1 _1 _2', 'one_job_of_each_key_runs_and_all_without_a_key');
SELECT is(pg_temp.take('g', 't'), '', 'the_others_wait');
SELECT pg_temp.acknowledge('g', 'b1 _1 _2'), retry(pg_temp.receipt('g', 'a1'), '1 h') \g /dev/null
SELECT is(pg_temp.take('g', 't'), 'b2', 'a_backoff_blocks_only_its_key');
SELECT pg_temp.acknowledge('g', 'b2'), pg_temp.wait() \g /dev/null
SELECT is(pg_temp.take('g', 't'), 'a1', 'the_retry_comes_first');
SELECT release(pg_temp.receipt('g', 'a1')), pg_temp.take('g', 't'), pg_temp.wait() \g /dev/null
SELECT is(pg_temp.take('g', 't'), 'a1', 'also_after_a_release_and_an_expired_lease');
SELECT pg_temp.wait() \g /dev/null
SELECT is(pg_temp.take('g', 't'), 'a2', 'a_dead_letter_unblocks_its_key');
SELECT redrive('g', 't') \g /dev/null
SELECT is(pg_temp.take('g', 't'), '', 'a_redriven_job_waits_for_the_running_one');
SELECT pg_temp.acknowledge('g', 'a2') \g /dev/null
SELECT is(pg_temp.take('g', 't'), 'a1', 'and_precedes_the_waiting_ones');
SELECT cancel_job('g', 't', pg_temp.id('a3')), pg_temp.acknowledge('g', 'a1') \g /dev/null
SELECT is(pg_temp.take('g', 't'), 'a4', 'a_cancelled_job_blocks_nothing');
SELECT pg_temp.publish('t', 'a6'), relay_outbox(), pg_temp.acknowledge('g', 'a4'), pg_temp.delete_records('t', 9) \g /dev/null
SELECT is(pg_temp.take('g', 't'), 'a6', 'nor_does_a_deleted_one');

-- A queue that becomes ordered while it has leased, returned and prefetched jobs
SELECT pg_temp.publish('s', 'c1 c2 d1 d2 e1'), pg_temp.publish('s', string_agg('e' || n, ' ')), relay_outbox() FROM generate_series(2, 60) n \g /dev/null
SELECT pg_temp.take('s', 's', 4), release(VARIADIC ARRAY[pg_temp.receipt('s', 'c2'), pg_temp.receipt('s', 'd1'), pg_temp.receipt('s', 'd2')]) \g /dev/null
SELECT configure_queue('s', ordered => true) \g /dev/null
SELECT is(pg_temp.take('s', 's'), 'd1 e1', 'earlier_deliveries_block_their_keys');
SELECT is(pg_temp.acknowledge('s', 'c1'), 1, 'their_receipts_stay_valid');
SELECT configure_queue('s', ordered => false) \g /dev/null
SELECT is(concat_ws(' ', pg_temp.take('s', 's', 3), pg_temp.take('s', 's', 1), pg_temp.take('s', 's', 1)), 'c2 d2 e2 e3 e4',
          'the_order_can_be_switched_off');
SELECT configure_queue('s', ordered => true), pg_temp.acknowledge('s', 'e1 e2 e3') \g /dev/null
SELECT is(pg_temp.take('s', 's'), '', 'and_on_again');
SELECT pg_temp.acknowledge('s', 'e4') \g /dev/null
SELECT is(pg_temp.take('s', 's'), 'e5', 'the_key_then_continues');

-- A redriven job before one that has been delivered
SELECT pg_temp.publish('r', 'f1 f2 f3 f4'), relay_outbox(), pg_temp.take('g', 'r'), reject(pg_temp.receipt('g', 'f1')),
       pg_temp.take('g', 'r'), redrive('g', 'r'), pg_temp.take('g', 'r'), pg_temp.wait() \g /dev/null
SELECT is(pg_temp.take('g', 'r'), 'f1', 'a_redriven_job_precedes_one_whose_lease_has_expired');
SELECT reject(pg_temp.receipt('g', 'f1')), pg_temp.take('g', 'r'), redrive('g', 'r'), retry(pg_temp.receipt('g', 'f2'), '0') \g /dev/null
SELECT is(pg_temp.take('g', 'r'), 'f1', 'and_one_that_is_retried');
SELECT pg_temp.acknowledge('g', 'f1') \g /dev/null
SELECT is(pg_temp.take('g', 'r'), 'f2', 'which_follows_it');
SELECT keep_jobs(g.group_id, t.log_id, 0, 3, now()), expire_copied_deliveries(g.group_id, t.log_id, 0, '{0,1,2}')
  FROM group_definitions g, topic_definition('r') t WHERE g.name = 'g' \g /dev/null
SELECT is(pg_temp.take('g', 'r'), 'f4', 'jobs_that_max_hold_ends_unblock_their_key');

SELECT is(set_group_configs('g', '{"share.isolation.level": "read_uncommitted"}', false, false),
          'share.ordered requires share.isolation.level=read_committed', 'uncommitted_records_cannot_be_ordered');
SELECT * FROM finish();
ROLLBACK;
