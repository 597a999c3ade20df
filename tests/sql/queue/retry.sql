-- The retry policy: configs, backoff, and the isolation of a job that always fails.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic('t', 3), pg_temp.create_topic('one', 1) \g /dev/null
SELECT pg_temp.append('t', ARRAY(SELECT (p * 20 + n)::text FROM generate_series(0, 19) n), p) FROM generate_series(0, 2) p \g /dev/null
SELECT pg_temp.append('one', ARRAY(SELECT n::text FROM generate_series(0, 99) n)) \g /dev/null

CREATE FUNCTION pg_temp.letters(_group text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(format('%s*%s %s', text_of(o.payload), h ->> '__dlq.errors.delivery.count', h ->> '__dlq.errors.message'), ', ' ORDER BY o.id)
    FROM outbox_records o, headers_of(o.headers) h WHERE h ->> '__dlq.errors.group' = _group
$$;
-- Unlike release(), a share consumer's RELEASE reports a failure.
CREATE FUNCTION pg_temp.release_as_share_consumer(_receipts text[]) RETURNS void LANGUAGE sql AS $$
  SELECT acknowledge_receipts(verified_caller(caller_ticket()), _receipts, 'fail', NULL, NULL)
$$;
-- A worker that fails its whole batch if job 30 is in it. Returns the number of jobs done and the sizes of those batches.
CREATE FUNCTION pg_temp.work(_group text, _topic text, _failure text, OUT done int, OUT sizes int[]) LANGUAGE plpgsql AS $$
DECLARE
  _batch record;
BEGIN
  done := 0;
  FOR _poll IN 1 .. 300 LOOP
    SELECT array_agg(t.receipt) AS receipts, bool_or(t.payload = '30') AS fails INTO _batch FROM take(_group, _topic, 500) t;
    EXIT WHEN _batch.fails IS NULL;
    IF NOT _batch.fails THEN
      done := done + acknowledge(VARIADIC _batch.receipts);
      CONTINUE;
    END IF;
    sizes := sizes || cardinality(_batch.receipts);
    PERFORM pg_temp.release_as_share_consumer(_batch.receipts) WHERE _failure = 'release';
    PERFORM retry(r, error => 'failed') FROM unnest(_batch.receipts) r WHERE _failure = 'retry';
    PERFORM pg_temp.wait();
  END LOOP;
END
$$;

SELECT is(pg_temp.work('default', 'one', 'crash')::text, '(99,"{100,100,100,50,1}")', 'batches_shrink_and_the_last_attempt_is_alone');
SELECT is(pg_temp.letters('default'), '30*5 lease expired', 'only_the_poison_job_is_dead_lettered');
CREATE TEMP TABLE cases AS
SELECT f || n AS name, n AS attempts, f AS failure
  FROM unnest('{1,2,3,9}'::int[]) n, unnest('{crash,release,retry}'::text[]) f WHERE (n, f) <> (1, 'retry');
SELECT configure_queue(name, max_attempts => attempts) FROM cases \g /dev/null
SELECT is((pg_temp.work(name, 't', failure)).done, 59, 'the_other_jobs_are_done_with_' || name) FROM cases;
SELECT matches(pg_temp.letters(name), format('^30\*%s [a-z ]+$', greatest(attempts, 2)), 'one_dead_letter_with_' || name) FROM cases;

SELECT configure_queue('once', max_attempts => 1) \g /dev/null
SELECT release(receipt) FROM generate_series(1, 3) n, take('once', 'one', n / n) \g /dev/null
SELECT is((SELECT array_agg(("offset", delivery, pg_temp.release_as_share_consumer(ARRAY[receipt])))::text FROM take('once', 'one')),
          '{"(0,1,\"\")"}', 'release_keeps_the_attempt');
SELECT retry(receipt, error => 'no') FROM take('once', 'one', 5) WHERE "offset" = 2 \g /dev/null
SELECT is(pg_temp.letters('once'), '0*1 released by the worker, 2*1 no', 'a_failure_of_the_job_itself_gets_no_extra_attempt');

-- Backoff
CREATE FUNCTION pg_temp.fail(_group text, _delay interval DEFAULT NULL) RETURNS numeric LANGUAGE plpgsql AS $$
DECLARE
  _before timestamptz := clock_timestamp();
BEGIN
  PERFORM pg_temp.wait();
  PERFORM retry(t.receipt, _delay, 'attempt ' || t.delivery) FROM take(_group, 'one') t;
  RETURN (SELECT floor(extract(epoch FROM d.available_at - _before) / 60) FROM queue_deliveries d WHERE d.available_at > _before);
END
$$;
SELECT configure_queue('slow', max_attempts => 6, backoff => '100 min', max_backoff => '1000 min', lease => '3 h') \g /dev/null
SELECT ok(pg_temp.fail('slow') <@ numrange(low, high, '[]'), 'the_backoff_doubles_up_to_the_cap_' || low)
  FROM (VALUES (100, 125), (200, 250), (400, 500), (800, 1000), (800, 1000)) AS v (low, high);
SELECT is((SELECT (waiting, taken, delayed)::text FROM queues WHERE "group" = 'slow'), '(99,0,1)', 'the_view_shows_a_delayed_job');
SELECT is(pg_temp.fail('slow'), NULL, 'the_last_attempt_has_no_backoff');
SELECT is(pg_temp.letters('slow'), '0*6 attempt 6', 'the_dead_letter_has_the_last_error');
SELECT is(pg_temp.fail('slow', '2 min'), 2::numeric, 'a_delay_may_be_shorter_than_the_lease_and_the_backoff');
SELECT is((SELECT min("offset") FROM take('slow', 'one', 200)), 2::bigint, 'a_delayed_job_is_not_delivered');
SELECT ok((SELECT next_lease_expiry > now() + interval '179 min' FROM queues WHERE "group" = 'slow'), 'take_uses_the_configured_lease');
UPDATE queue_positions SET next_expiry = now();  -- the last check that was planned during the window
SELECT FROM take('slow', 'one') \g /dev/null
SELECT ok((SELECT wait_ms BETWEEN 60000 AND 120001
             FROM topic_definition('one') t, queue_worker_acquire('slow', 'abc', ARRAY[t.log_id], '{0}', 1, 1, false, 0, 1)),
          'a_waiting_share_consumer_polls_when_the_delay_ends');
SELECT ok(count(DISTINCT backoff_ms(n, 1000, 60000)) > 50 AND max(backoff_ms(n, 1000, 60000)) <= 60000, 'capped_delays_have_jitter')
  FROM generate_series(9900, 10000) n;

-- reject()
CREATE TEMP TABLE taken AS SELECT array_agg(receipt ORDER BY "offset") AS r FROM take('picky', 'one', 4);
SELECT is(ARRAY[reject(r[1], reason => 'bad'), reject(VARIADIC r[2:3]), extend('1 h', r[4])], '{1,2,1}', 'the_functions_count_receipts') FROM taken;
SELECT is(pg_temp.letters('picky'), '0*1 bad, 1*1 rejected by the worker, 2*1 rejected by the worker', 'a_dead_letter_has_the_reason_or_a_default');

-- Configs
SELECT configure_queue('slow', lease => '1 s') \g /dev/null
SELECT is((SELECT (max_attempts, lease, backoff, max_hold)::text FROM queue_configs WHERE "group" = 'slow'),
          '(6,00:00:01,01:40:00,)', 'omitted_settings_are_kept');
SELECT consume('log', 'one', 1) \g /dev/null
SELECT throws_like(r.statement, r.message, r.name)
  FROM (VALUES ($$SELECT configure_queue('q', max_attempts => 0)$$, 'invalid value "0" for group config "share.delivery.count.limit"%', 'no_attempts'),
               ($$SELECT configure_queue('q', lease => '0')$$, 'invalid value "0"%', 'no_lease'),
               ($$SELECT configure_queue('q', backoff => '-1 s')$$, 'invalid value "-1000"%', 'a_negative_backoff'),
               ($$SELECT configure_queue('slow', backoff => '9 days')$$, '%must not exceed%', 'a_backoff_above_the_cap'),
               ($$SELECT configure_queue('log', 3)$$, 'group "log" is not a work queue', 'a_consumer_group'),
               ($$SELECT retry(r[4], '-1 s') FROM taken$$, 'invalid delay%', 'a_negative_delay'),
               ($$SELECT retry(r[1]) FROM taken$$, '%no longer held', 'a_stale_receipt')) AS r (statement, message, name);
SELECT * FROM finish();
ROLLBACK;
