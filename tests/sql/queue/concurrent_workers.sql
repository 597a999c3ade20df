-- take() with concurrent, isolate(), postpone(), and retry() with max_attempts.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
SELECT no_plan();
SET client_min_messages = error;
SELECT pg_temp.create_topic(t, 1) FROM unnest('{t,w,r,i,e,m,p}'::text[]) t \g /dev/null
CREATE FUNCTION pg_temp.rows(_group text) RETURNS int LANGUAGE sql AS $$
  SELECT count(*) FROM queue_deliveries JOIN group_definitions g USING (group_id) WHERE g.name = _group AND leased_until > now()
$$;

-- Expired leases
SELECT configure_queue('plain', max_attempts => 1), configure_queue('ordered', max_attempts => 1, ordered => true) \g /dev/null
SELECT pg_temp.publish('t', 'a1'), relay_outbox() \g /dev/null
SELECT is(array_agg(concat(pg_temp.take(q, 't', 1, true), pg_temp.wait())), '{a1,a1,a1}',
          'a_concurrent_delivery_is_repeated_beyond_max_attempts_' || q)
  FROM unnest('{plain,ordered}'::text[]) q, generate_series(1, 3) GROUP BY q;
SELECT pg_temp.take('plain', 't'), reject(pg_temp.receipt('plain', 'a1')), redrive('plain', 't') \g /dev/null
SELECT is(array_agg(concat(pg_temp.take('plain', 't', 1, true), pg_temp.wait())), '{a1,a1,a1}', 'so_is_a_redriven_one')
  FROM generate_series(1, 3);
SELECT pg_temp.take('plain', 't'), pg_temp.wait() \g /dev/null
SELECT is(pg_temp.take('plain', 't', 1, true), '', 'the_last_attempt_of_another_worker_still_counts');

-- Rows, and the column max_attempts
SELECT configure_queue('w', max_attempts => 2), count(publish('w', NULL, 'x'::text)), relay_outbox() FROM generate_series(1, 100) \g /dev/null
SELECT is(array_agg(t.max_attempts), '{2,2,2}', 'take_returns_max_attempts_with_and_without_a_window')
  FROM generate_series(1, 3) n, take('w', 'w', n / n) t;
SELECT pg_temp.publish('r', '_1 _2 _3'), relay_outbox(), configure_queue('r', max_attempts => 2) \g /dev/null
SELECT pg_temp.take('r', 'r', 100, true), pg_temp.take('small', 'r', 10), pg_temp.take('large', 'r', 100) \g /dev/null
SELECT is(ARRAY[pg_temp.rows('r'), pg_temp.rows('small'), pg_temp.rows('large')], '{3,3,1}',
          'only_the_jobs_of_a_large_plain_delivery_share_a_row');
SELECT pg_temp.wait(), pg_temp.take('large', 'r', 100, true) \g /dev/null
SELECT is(pg_temp.rows('large'), 3, 'a_redelivery_divides_a_shared_row');
SELECT is(pg_temp.take('r', 'r', 100, true), '_1 _2 _3', 'a_concurrent_worker_gets_last_attempts_together');

-- isolate()
SELECT pg_temp.publish('i', '_a _b _c _d _e _f'), relay_outbox(), pg_temp.take('i', 'i') \g /dev/null
SELECT retry(pg_temp.receipt('i', '_b'), '0', 'earlier'), pg_temp.take('i', 'i') \g /dev/null
SELECT is(sum(isolate(pg_temp.receipt('i', n))), 5::bigint, 'isolate_returns_1') FROM unnest('{_a,_b,_c,_d,_e}'::text[]) n;
SELECT is(pg_temp.take('i', 'i') || pg_temp.status('i', 'i', '_a'), 'running/1', 'an_isolated_job_keeps_its_lease');
SELECT extend('1 h', pg_temp.receipt('i', '_b')), release(pg_temp.receipt('i', '_c')), postpone(pg_temp.receipt('i', '_d'), '1 h'),
       retry(pg_temp.receipt('i', '_e')), pg_temp.wait() \g /dev/null
SELECT is(pg_temp.take('i', 'i', 100, true), '_c _f _d _e', 'returning_a_job_withdraws_its_isolation');
SELECT is(pg_temp.status('i', 'i', '_a _b'), 'dead/1/lease expired dead/2/lease expired', 'an_isolated_job_dies_with_its_lease');
SELECT throws_ok($$SELECT isolate(pg_temp.receipt('i', '_a'))$$, '55000', NULL, 'isolate_needs_the_lease');
SELECT pg_temp.wait(), pg_temp.take('i', 'i', 1) \g /dev/null
SELECT throws_ok($$SELECT isolate(pg_temp.receipt('i', '_f'))$$, '55000', NULL, 'also_if_the_job_was_not_delivered_again');
SELECT pg_temp.publish('e', '_w'), relay_outbox(), pg_temp.take('e', 'e', 1, true) \g /dev/null
SELECT isolate(pg_temp.receipt('e', '_w')), isolate(pg_temp.receipt('e', '_w'), alone => false) \g /dev/null
SELECT is(pg_temp.status('e', 'e', '_w'), 'running/1', 'withdrawing_an_isolation_keeps_the_lease');
SELECT pg_temp.wait() \g /dev/null
SELECT is(pg_temp.take('e', 'e', 1, true), '_w', 'a_job_whose_isolation_was_withdrawn_outlives_its_lease');

-- retry() with max_attempts
SELECT configure_queue('m', max_attempts => 2), pg_temp.publish('m', '_g _h'), relay_outbox(), pg_temp.take('m', 'm') \g /dev/null
SELECT retry(pg_temp.receipt('m', '_g'), max_attempts => 1) \g /dev/null
SELECT is(array_agg(retry(pg_temp.receipt('m', '_h'), '0', 'no', 4) || pg_temp.take('m', 'm')), '{1_h,1_h,1_h,1}',
          'retry_can_raise_max_attempts') FROM generate_series(1, 4);
SELECT is(pg_temp.status('m', 'm', '_g _h'), 'dead/1/released by the worker dead/4/no', 'and_lower_it');
SELECT throws_ok($$SELECT retry('x', max_attempts => 0)$$, '22023', 'invalid max_attempts 0: expected a positive number',
                 'max_attempts_is_positive');

-- postpone()
SELECT configure_queue('p', ordered => true, max_attempts => 2), pg_temp.publish('p', 'j1 j2 k1 l1'), relay_outbox() \g /dev/null
SELECT pg_temp.take('p', 'p'), retry(pg_temp.receipt('p', 'j1'), '0', 'busy'), pg_temp.take('p', 'p') \g /dev/null
SELECT postpone(pg_temp.receipt('p', n), '1 h') FROM unnest('{j1,k1,l1}'::text[]) n \g /dev/null
SELECT is(pg_temp.status('p', 'p', 'j1 k1'), 'scheduled/1/busy scheduled/0', 'a_postponed_job_keeps_its_attempts_and_its_error');
SELECT is(count(*), 3::bigint, 'the_view_jobs_shows_it') FROM jobs WHERE "group" = 'p' AND state = 'scheduled' AND until > now() + '59 min';
SELECT is(job_counts(scheduled, waiting, running, retrying)::jsonb, '{"scheduled": 3, "waiting": 1, "running": 0, "retrying": 0}',
          'and_the_console_counts_it') FROM queue_backlog('p');
SELECT is(pg_temp.take('p', 'p'), '', 'it_blocks_its_key');
SELECT ok(cancel_job('p', 'p', pg_temp.id('k1')), 'it_can_be_cancelled');
SELECT is(run_job_now('p', 'p', pg_temp.id('l1')) || pg_temp.take('p', 'p'), 'truel1', 'or_run_at_once');
SELECT pg_temp.acknowledge('p', 'l1'), pg_temp.wait() \g /dev/null
SELECT is(pg_temp.take('p', 'p') || pg_temp.status('p', 'p', 'j1'), 'j1running/2/busy', 'it_is_delivered_after_the_delay');
SELECT throws_ok(format($$SELECT postpone(pg_temp.receipt('p', 'j1'), %L)$$, d), '22023', NULL, 'the_delay_is_checked')
  FROM unnest(ARRAY['-1 s', '366 days', NULL]) d;

SELECT * FROM finish();
ROLLBACK;
