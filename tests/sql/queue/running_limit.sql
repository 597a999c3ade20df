-- max_running limits the leased jobs of a queue, whichever way they are taken.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET client_min_messages = error;
SELECT create_topic('a', 3), create_topic('b', 1) \g /dev/null
SELECT publish_now(t, 'k' || n, 'v'::text) FROM unnest('{a,b}'::text[]) t, generate_series(1, 200) n \g /dev/null

CREATE TEMP TABLE held (queue text, receipt text, n serial);
CREATE FUNCTION pg_temp.take(_queue text, _topic text, _count int, _lease interval DEFAULT '1 hour') RETURNS int LANGUAGE sql AS $$
  WITH taken AS (INSERT INTO held SELECT _queue, receipt FROM take(_queue, _topic, _count, _lease) RETURNING 1) SELECT count(*)::int FROM taken
$$;
-- Forgets and returns the oldest receipt.
CREATE FUNCTION pg_temp.receipt(_queue text) RETURNS text LANGUAGE sql AS $$
  DELETE FROM held WHERE n = (SELECT min(n) FROM held WHERE queue = _queue) RETURNING receipt
$$;
CREATE FUNCTION pg_temp.announced() RETURNS int LANGUAGE sql AS $$ SELECT done::int FROM wake_limited_queues(false) $$;

SELECT ok('limited_queues' IN (SELECT dormant_housekeeping_tasks()), 'without_a_limit_no_task_looks_for_free_slots');
SELECT throws_like(format($$SELECT configure_queue('g', max_running => %s)$$, n), '%expected an integer from 1 to 999999, or -1%',
                   'an_invalid_limit_is_rejected: ' || n)
  FROM unnest('{0,-2,1000000}'::int[]) n;
SELECT configure_queue('g', max_running => 3) \g /dev/null
SELECT ok('limited_queues' NOT IN (SELECT dormant_housekeeping_tasks()), 'a_limit_starts_that_task');
SELECT is(pg_temp.take('g', 'a', 2), 2, 'jobs_are_delivered_below_the_limit');
SELECT is(pg_temp.take('g', 'b', 100), 1, 'a_batch_gets_the_free_slots_of_all_topics');
SELECT is(pg_temp.take('g', 'a', 1) + pg_temp.take('g', 'b', 1), 0, 'a_full_queue_delivers_nothing');
SELECT is(pg_temp.take('other', 'a', 10), 10, 'another_queue_is_not_limited');
SELECT is((SELECT array_agg(DISTINCT ("group", max_running)::text) FROM queues), '{"(g,3)","(other,)"}', 'the_view_queues_shows_the_limit');
SELECT configure_queue('g', max_attempts => 9) \g /dev/null
SELECT is((SELECT max_running FROM queue_configs WHERE "group" = 'g'), 3, 'another_setting_keeps_it');
SELECT is(pg_temp.announced(), 0, 'a_full_queue_is_not_announced');

SELECT extend('2 hours', receipt), isolate(receipt) FROM held WHERE queue = 'g' \g /dev/null
SELECT is(pg_temp.take('g', 'a', 1), 0, 'extended_and_isolated_jobs_keep_their_slots');
CREATE FUNCTION pg_temp.slots_after(_call text) RETURNS int LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE 'SELECT ' || _call USING pg_temp.receipt('g');
  RETURN pg_temp.take('g', 'a', 10);
END
$$;
SELECT is(pg_temp.slots_after(c), 1, 'an_outcome_frees_one_slot: ' || c)
  FROM unnest(ARRAY['acknowledge($1)', 'release($1)', 'reject($1)', $$retry($1, '1 hour')$$, $$postpone($1, '1 hour')$$]) c;

SELECT configure_queue('g', max_running => 2), acknowledge(pg_temp.receipt('g')) \g /dev/null
SELECT is(pg_temp.take('g', 'a', 10), 0, 'a_lower_limit_waits_for_the_running_jobs');
SELECT configure_queue('g', max_running => 4, paused => true) \g /dev/null
SELECT is(pg_temp.take('g', 'a', 10) + pg_temp.announced(), 0, 'a_paused_queue_does_not_use_its_free_slots');
SELECT configure_queue('g', paused => false) \g /dev/null
SELECT is(pg_temp.announced(), 1, 'a_free_slot_is_announced');
SELECT is((SELECT sum(last_offset - first_offset + 1)::int
             FROM queue_worker_acquire('g', 'abc', ARRAY[(SELECT log_id FROM topic_definition('b'))], '{0}', 500, 99999, false, 0, 0)),
          2, 'a_rest_client_gets_the_slots_of_a_higher_limit');
SELECT configure_queue('g', max_running => 5), share_member_heartbeat('g', 'ann', 0, '{b}', NULL, 'c', 'h', false) \g /dev/null
SELECT is((SELECT sum(last_offset - first_offset + 1)::int
             FROM share_member_acquire('g', 'ann', ARRAY[(SELECT log_id FROM topic_definition('b'))], '{0}', 500, 99999, false, 0)),
          1, 'so_does_a_share_consumer');
SELECT configure_queue('g', max_running => -1) \g /dev/null
SELECT is(pg_temp.announced(), 1, 'the_removal_of_the_limit_is_announced');
SELECT ok('limited_queues' IN (SELECT dormant_housekeeping_tasks()), 'and_ends_the_task');
SELECT is(pg_temp.take('g', 'a', 20), 20, 'minus_one_removes_the_limit');
SELECT is((SELECT (max_running, uses_windows)::text FROM queue_policy('g')), '(,t)', 'the_queue_then_uses_windows_again');

SELECT pg_temp.take('window', 'b', 1) \g /dev/null
UPDATE queue_positions SET window_until = 'infinity' WHERE window_until < 'infinity';
SELECT configure_queue('window', max_running => 2) \g /dev/null
SELECT is(pg_temp.take('window', 'b', 5), 1, 'an_open_window_does_not_bypass_a_new_limit');

SELECT configure_queue('expiring', max_running => 1), pg_temp.take('expiring', 'b', 1, '1 ms'), advance_clock('2 ms') \g /dev/null
SELECT is(pg_temp.take('expiring', 'a', 5), 1, 'a_lease_that_has_expired_in_another_topic_frees_its_slot');
SELECT throws_like($$SELECT extend('1 hour', pg_temp.receipt('expiring'))$$, '%no longer held', 'and_cannot_be_revived');
SELECT acknowledge(receipt) FROM held WHERE queue = 'expiring' ORDER BY n DESC LIMIT 1 \g /dev/null
SELECT is((SELECT ("offset", delivery)::text FROM take('expiring', 'b')), '(0,2)', 'its_job_is_delivered_again');

SELECT create_topic('keyed', 1), configure_queue('ordered', ordered => true, max_running => 2) \g /dev/null
SELECT publish_now('keyed', left(j, 1), j) FROM unnest('{a1,a2,b1,c1}'::text[]) j \g /dev/null
SELECT is((SELECT string_agg(text_of(payload), ' ') FROM take('ordered', 'keyed', 9)), 'a1 b1', 'a_blocked_job_needs_no_slot');
SELECT is(pg_temp.take('ordered', 'keyed', 9), 0, 'an_ordered_queue_is_limited_too');

SELECT configure_queue('many', max_running => 1000) \g /dev/null
SELECT is((SELECT sum(pg_temp.take('many', 'b', 1))::int FROM generate_series(1, 100)), 100, 'a_transaction_can_take_many_times');
SELECT is((SELECT count(*)::int FROM group_definitions g, queue_claims(g.group_id) WHERE g.name = 'many'), 33, 'with_a_bounded_number_of_locks');
SELECT is_empty('SELECT * FROM queue_violations()', 'the_bounds_hold');
SELECT * FROM finish();
ROLLBACK;
