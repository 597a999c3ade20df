-- configure_queue(history => ...), the view job_attempts, and results.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
SELECT no_plan();
SET client_min_messages = error;

-- The attempts of jobs as 'attempt/outcome/error/result ...', with a comma between two jobs.
CREATE FUNCTION pg_temp.history(_queue text, _names text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg((SELECT coalesce(string_agg(concat_ws('/', a.attempt, a.outcome, a.error, a.result), ' ' ORDER BY a.ended_at, a.attempt), '-')
                       FROM job_attempts a WHERE a."group" = _queue AND a.id = pg_temp.id(n)), ', ')
    FROM string_to_table(_names, ' ') n
$$;
CREATE FUNCTION pg_temp.queue(_name text, _jobs text) RETURNS void LANGUAGE sql AS $$
  SELECT create_topic(_name, 1), configure_queue(_name, topic => _name, lease => '1 h', max_attempts => 3, history => '7 days');
  SELECT pg_temp.publish(_name, _jobs), relay_outbox();
$$;
CREATE FUNCTION pg_temp.stored(_queue text) RETURNS bigint LANGUAGE sql AS $$
  SELECT count(*) FROM job_history h JOIN topic_definitions t USING (log_id) WHERE t.name = _queue
$$;

SELECT pg_temp.queue('q', 'a1 b1 c1 d1 _1'), configure_queue('plain', topic => 'q') \g /dev/null
SELECT is((SELECT array_agg(history ORDER BY "group") FROM queue_configs), ARRAY[NULL, interval '7 days'], 'the_setting_reads_back');
SELECT throws_ok(format('SELECT configure_queue(''q'', history => %L)', h), '22023', NULL, 'rejects_' || h) FROM unnest('{-1 s,11 years}'::text[]) h;

SELECT pg_temp.take('q', 'q'), pg_temp.take('plain', 'q') \g /dev/null
SELECT is((describe_job('q', 'q', pg_temp.id('a1'))).started_at, clock_timestamp(), 'a_running_attempt_has_its_start');
SELECT retry(pg_temp.receipt('q', 'a1'), '0', 'first'), reject(pg_temp.receipt('q', 'b1'), 'never'), release(pg_temp.receipt('q', 'c1')),
       postpone(pg_temp.receipt('q', 'd1'), '1 h'), extend('2 h', pg_temp.receipt('q', '_1')) \g /dev/null
SELECT is(pg_temp.history('q', 'a1 b1 c1 d1 _1'), '1/failed/first, 1/failed/never, -, -, -', 'only_an_attempt_that_ends_has_a_row');
SELECT pg_temp.take('q', 'q'), pg_temp.acknowledge('q', 'c1 _1'), pg_temp.wait() \g /dev/null
SELECT is(pg_temp.take('q', 'q'), 'a1', 'the_expired_job_returns');
SELECT acknowledge(pg_temp.receipt('q', 'a1'), result => '{"rows": 3}') \g /dev/null
SELECT is(pg_temp.history('q', 'a1 c1 _1'), '1/failed/first 2/expired/lease expired 3/completed/{"rows": 3}, 1/completed, 1/completed',
          'every_attempt_is_kept');
SELECT is((SELECT (state, attempts, result)::text FROM job_status('q', 'q', pg_temp.id('a1'))), '(completed,3,"{""rows"": 3}")', 'job_status_has_the_result');
SELECT ok(bool_and(started_at <= ended_at AND topic = 'q' AND key_text IS NOT DISTINCT FROM text_of(key)), 'the_rows_are_complete') FROM job_attempts;
SELECT advance_clock('1 ms'), redrive('q', 'q'), pg_temp.take('q', 'q'), pg_temp.acknowledge('q', 'b1') \g /dev/null
SELECT is(pg_temp.history('q', 'b1'), '1/failed/never 1/completed', 'a_redriven_job_keeps_its_id');
SELECT is((SELECT count(*) FROM job_attempts WHERE key_text = 'b'), 2::bigint, 'and_its_key');

SELECT throws_ok($$SELECT acknowledge(pg_temp.receipt('plain', 'a1'), result => '1')$$, '55000', 'cannot store a result: queue "plain" has no history');
SELECT is(acknowledge(pg_temp.receipt('plain', 'a1'), result => NULL), 1, 'null_is_no_result');
SELECT is(pg_temp.status('plain', 'q', 'a1') || pg_temp.history('plain', 'a1'), 'completed-', 'a_queue_without_a_history_has_none');
SELECT configure_queue('plain', history => '1 day'), acknowledge(pg_temp.receipt('plain', 'b1'), result => 'null') \g /dev/null
SELECT is(pg_temp.history('plain', 'b1'), '1/completed/null', 'a_job_that_ran_before_the_setting_can_store_a_result');
SELECT throws_ok($$SELECT acknowledge(pg_temp.receipt('plain', 'c1'), result => to_jsonb(repeat('x', 1048575)))$$, '54000',
                 'cannot store a result of 1048577 bytes: the limit is 1048576');
SELECT is(acknowledge(pg_temp.receipt('plain', 'c1'), result => to_jsonb(repeat('x', 1048574))), 1, 'the_largest_result_is_stored');
SELECT is(acknowledge(pg_temp.receipt('plain', 'd1'), pg_temp.receipt('plain', '_1')), 2, 'two_receipts_are_not_a_receipt_and_a_result');

SELECT pg_temp.queue('late', 'e1 e2 e3'), pg_temp.take('late', 'late'), pg_temp.wait(), pg_temp.take('late', 'late', 1) \g /dev/null
SELECT pg_temp.acknowledge('late', 'e2'), cancel_job('late', 'late', pg_temp.id('e3')), cancel_job('late', 'late', pg_temp.id('e3')) \g /dev/null
SELECT is(pg_temp.history('late', 'e1 e2 e3'), '1/expired/lease expired, 1/completed, 1/expired/lease expired 2/cancelled',
          'an_expired_lease_ends_its_attempt_only_when_the_worker_loses_the_job');
SELECT pg_temp.publish('late', 'e4'), pg_temp.publish('late', 'f5', '1 h'), cancel_jobs('late', 'late', pg_temp.ids('e4 f5')) \g /dev/null
SELECT is((SELECT string_agg(concat_ws('/', key_text, attempt, outcome, started_at), ' ' ORDER BY id) FROM job_attempts WHERE id = ANY (pg_temp.ids('e4 f5'))),
          'e/1/cancelled f/1/cancelled', 'a_job_that_never_ran_has_its_cancellation');
SELECT reset_offset('late', 'late', 0, 'earliest', force => true), pg_temp.take('late', 'late') \g /dev/null
SELECT is(pg_temp.history('late', 'e1'), '1/expired/lease expired 2/cancelled/the queue was reset', 'a_reset_ends_the_running_attempts');
SELECT is(pg_temp.status('late', 'late', 'e2'), 'running/1', 'a_job_that_runs_again_is_not_completed');

-- Windows, rows with many jobs, and keys that an index cannot hold.
SELECT pg_temp.queue('many', '') \g /dev/null
CREATE TEMP TABLE sent AS
SELECT publish('many', k, 'p', event_type => 't' || n) AS id, k AS key, 't' || n AS event_type
  FROM generate_series(1, 400) n,
       LATERAL (SELECT (ARRAY['k', 'ü', '', '\x01ff', '\x0161', '\x00', 'a\\b', NULL, 'z',
                              (SELECT convert_to(string_agg(md5(i::text), ''), 'UTF8') FROM generate_series(1, 400) i)]::bytea[])[n % 10 + 1]) AS u (k);
SELECT relay_outbox() \g /dev/null
SELECT acknowledge(VARIADIC ARRAY(SELECT receipt FROM take('many', 'many', 100))) \g /dev/null
SELECT acknowledge(receipt) FROM take('many', 'many', 100) \g /dev/null
SELECT acknowledge(VARIADIC ARRAY(SELECT receipt FROM take('many', 'many', n))) FROM unnest('{1,1,10,64,64,64}'::int[]) n \g /dev/null
SELECT bag_eq($$SELECT id, key, event_type FROM job_attempts WHERE topic = 'many'$$, 'TABLE sent', 'each_way_to_lease_keeps_id_key_and_task');
SELECT is((SELECT count(*) FROM job_attempts a WHERE a.key_text = k.text AND a.topic = 'many'), 40::bigint, 'finds_the_key_' || md5(k.text))
  FROM (SELECT DISTINCT text_of(key) FROM sent) AS k (text) WHERE k.text IS NOT NULL;

-- Erasure.
SELECT pg_temp.queue('erased', 'g1 g2 h1 h2 i1 j1'), pg_temp.take('erased', 'erased'), pg_temp.acknowledge('erased', 'g1 h1 h2 i1') \g /dev/null
SELECT erase('erased', key => 'g', preview => true) \g /dev/null
SELECT is(pg_temp.stored('erased'), 4::bigint, 'a_preview_removes_nothing');
SELECT erase('erased', key => 'g'), acknowledge(pg_temp.receipt('erased', 'g2'), result => '"secret"') \g /dev/null
SELECT is(pg_temp.history('erased', 'g1 g2 h1'), '-, -, 1/completed', 'an_erased_key_has_no_history_even_if_a_job_was_running');
SELECT erase('erased', offsets => '{2}') \g /dev/null
SELECT is(pg_temp.history('erased', 'h1 h2'), '-, 1/completed', 'an_erased_offset_has_none');
SELECT acknowledge(pg_temp.receipt('erased', 'j1'), result => '7'), pg_temp.delete_records('erased', 6), pg_temp.run_steps('expire_job_states()') \g /dev/null
SELECT is((SELECT (state, result)::text FROM job_status('erased', 'erased', pg_temp.id('j1'))), '(completed,7)', 'a_result_outlives_the_record');
SELECT is((SELECT records FROM erase('erased', key => 'h', preview => p)), 1::bigint, 'a_job_that_has_only_a_history_is_counted') FROM unnest('{t,f}'::boolean[]) p;
SELECT erase('erased', until => now() - interval '1 day') \g /dev/null
SELECT is(pg_temp.history('erased', 'h2 i1'), '-, 1/completed', 'erasure_reaches_a_history_without_records');
SELECT erase('erased', since => now() - interval '1 day') \g /dev/null
SELECT is(pg_temp.stored('erased'), 0::bigint, 'also_by_time');
SELECT publish_now('erased', 'k', 'alone in its batch') \g /dev/null
SELECT receipt AS alone FROM take('erased', 'erased') \gset
SELECT erase('erased', key => 'k'), acknowledge(:'alone', result => '"secret"') \g /dev/null
SELECT is(pg_temp.stored('erased'), 0::bigint, 'nor_has_a_running_job_whose_whole_batch_was_erased');

-- Expiry.
SELECT pg_temp.queue(q, q || '1 ' || q || '2'), pg_temp.take(q, q), pg_temp.acknowledge(q, q || '1 ' || q || '2')
  FROM unnest('{old,off,deleted,dropped}'::text[]) q \g /dev/null
UPDATE job_history SET ended_at = ended_at - interval '8 days' WHERE job_id = pg_temp.id('old1');
SELECT configure_queue('off', history => '0'), delete_group('deleted', true), configure_queue('deleted', topic => 'deleted', history => '1 day') \g /dev/null
SELECT is(concat_ws(', ', pg_temp.history('old', 'old1 old2'), pg_temp.history('off', 'off1'), pg_temp.history('deleted', 'deleted1')),
          '-, 1/completed, -, -', 'the_view_omits_what_is_due');
SELECT is(pg_temp.status('old', 'old', 'old1 old2'), 'completed completed/1', 'so_does_job_status');
SELECT log_id AS dropped FROM topic_definitions WHERE name = 'dropped' \gset
SELECT delete_group('dropped', true), drop_topic('dropped'), pg_temp.run_steps('remove_old_logs()'), pg_temp.run_steps('expire_job_history()') \g /dev/null
SELECT is(ARRAY[pg_temp.stored('old'), pg_temp.stored('off'), pg_temp.stored('deleted'), (SELECT count(*) FROM job_history WHERE log_id = :dropped)],
          '{1,0,0,0}', 'housekeeping_deletes_it');

SELECT is_empty('SELECT * FROM queue_violations()');
SELECT * FROM finish();
ROLLBACK;
