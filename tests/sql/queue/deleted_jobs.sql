-- clean_queues() drops the jobs that DeleteRecords has removed, and no others.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
SELECT no_plan();
SET client_min_messages = error;

-- A delivery that is partly deleted
SELECT create_topic('part', 1), pg_temp.publish('part', 'a1 a2 a3 a4'), relay_outbox(), pg_temp.take('part', 'part') \g /dev/null
SELECT pg_temp.delete_records('part', 2), pg_temp.run_steps('clean_queues()') \g /dev/null
SELECT is(pg_temp.acknowledge('part', 'a1'), 1, 'a_running_job_can_be_settled_after_its_deletion');
SELECT pg_temp.wait(), pg_temp.run_steps('clean_queues()') \g /dev/null
SELECT is((SELECT range_agg(offsets) FROM queue_deliveries), '{[2,4)}'::int8multirange, 'an_expired_lease_loses_its_deleted_jobs');
SELECT is(pg_temp.take('part', 'part'), 'a3 a4', 'the_others_are_delivered_again');
SELECT pg_temp.acknowledge('part', 'a3 a4') \g /dev/null

-- An ordered queue
SELECT create_topic('keys', 1), configure_queue('keys', topic => 'keys', ordered => true) \g /dev/null
SELECT pg_temp.publish('keys', 'b1 c1 b2 c2 b3 c3'), relay_outbox(), pg_temp.take('keys', 'keys') \g /dev/null
SELECT retry(pg_temp.receipt('keys', 'b1'), '1 hour'), pg_temp.delete_records('keys', 4), pg_temp.run_steps('clean_queues()') \g /dev/null
SELECT is(pg_temp.take('keys', 'keys'), 'b3', 'only_a_running_job_still_blocks_its_key');
SELECT pg_temp.acknowledge('keys', 'c1 b3') \g /dev/null
SELECT is(pg_temp.take('keys', 'keys'), 'c3', 'until_it_is_settled');
SELECT pg_temp.acknowledge('keys', 'c3') \g /dev/null

-- More jobs than one step drops
SELECT create_topic('many', 1), configure_queue('many', topic => 'many') \g /dev/null
SELECT count(publish('many', payload => n::text)) FROM generate_series(0, 1099) n \g /dev/null
SELECT relay_outbox(), pg_temp.take('many', 'many', 4), pg_temp.delete_records('many', 900) \g /dev/null
SELECT is((SELECT (c.done, c.more)::text FROM clean_queues() c), '(501,t)', 'a_step_is_bounded');
SELECT pg_temp.run_steps('clean_queues()') \g /dev/null
SELECT is((SELECT min(first_offset) FROM queue_deliveries WHERE is_prefetched), 900::bigint, 'the_next_steps_continue');
SELECT is(pg_temp.take('many', 'many', 1000), (SELECT string_agg(n::text, ' ') FROM generate_series(900, 1099) n),
          'the_rest_of_the_window_is_delivered');
SELECT is((SELECT (c.done, c.more)::text FROM clean_queues() c), '(0,f)', 'running_jobs_without_a_copy_are_no_work');

SELECT * FROM finish();
ROLLBACK;
