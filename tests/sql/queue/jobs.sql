-- Job IDs: job_status(), the view jobs, cancellation, selective redrive, pausing, and publish_status().
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
SELECT no_plan();
SET client_min_messages = error;
SELECT pg_temp.create_topic(t, 1) FROM unnest('{t,c,d,k,u}'::text[]) t \g /dev/null

-- The life of a job
SELECT configure_queue('g', topic => 't', max_attempts => 2), pg_temp.publish('t', 'late', '1 h'), pg_temp.publish('t', 'a b c') \g /dev/null
SELECT is(pg_temp.status('g', 't', 'late a'), 'scheduled/0 waiting/0', 'a_job_has_a_status_before_it_is_relayed');
SELECT relay_outbox(), pg_temp.publish('t', 'd') \g /dev/null
SELECT is(pg_temp.take('g', 't', 2), 'a b', 'take_returns_the_ids_of_publish');
SELECT retry(pg_temp.receipt('g', 'b'), '1 h', 'oops') \g /dev/null
SELECT is(pg_temp.status('g', 't', 'a b c d late'), 'running/1 retrying/1/oops waiting/0 waiting/0 scheduled/0', 'each_state_is_reported');
SELECT results_eq($$SELECT id, state, attempts, error, until, partition, "offset" FROM jobs WHERE "group" = 'g' ORDER BY id$$,
                  $$SELECT s.id, s.state, s.attempts, s.error, s.until, s.partition, s."offset"
                      FROM published p, job_status('g', 't', p.id) s ORDER BY 1$$, 'the_view_agrees_with_job_status');
SELECT is((SELECT string_agg(text_of(payload), ' ' ORDER BY id) FROM jobs), 'late a b c d', 'the_view_has_the_payloads');
SELECT is(ARRAY(SELECT run_job_now('g', 't', i) FROM unnest(pg_temp.ids('a c late b b')) i), '{f,f,f,t,f}', 'only_a_backoff_can_be_ended');
SELECT is(pg_temp.take('g', 't', 1), 'b', 'the_job_is_then_delivered');
SELECT retry(pg_temp.receipt('g', 'b'), error => 'again'), pg_temp.acknowledge('g', 'a') \g /dev/null
SELECT is(pg_temp.status('g', 't', 'a b'), 'completed dead/2/again', 'settled_jobs_keep_their_status');
SELECT relay_outbox('infinity') \g /dev/null
SELECT is(pg_temp.take('g', 't'), 'c d late', 'a_delayed_job_keeps_its_id');
SELECT pg_temp.wait() \g /dev/null
SELECT is(pg_temp.status('g', 't', 'c'), 'retrying/1/lease expired', 'a_job_with_an_expired_lease_is_not_running');
SELECT is((SELECT (id, headers)::text FROM dead_letters), (pg_temp.id('b'), NULL)::text, 'a_dead_letter_has_its_id');
SELECT is(ARRAY(SELECT (job_status('g', 't', i)).state FROM unnest(ARRAY[0, -1, -2, -900001, NULL, 2 ^ 62, -2 ^ 63]::bigint[]) i),
          array_fill('unknown'::text, '{7}'), 'other_ids_are_unknown');
SELECT configure_queue('ug', topic => 'u') \g /dev/null
SELECT is(pg_temp.status('ug', 'u', 'a'), 'unknown', 'an_id_of_another_topic_is_unknown');
SELECT throws_ok(format($$SELECT %s('gg', 't', 1)$$, f), '42704', 'group "gg" is not a work queue of topic "t"', f || '_rejects_a_misspelled_queue')
  FROM unnest('{job_status,cancel_job,run_job_now}'::text[]) f;

-- IDs of many records, which are not in the order of their offsets
SELECT pg_temp.create_topic('many', 3) \g /dev/null
SELECT pg_temp.publish('many', '_' || n, CASE WHEN n % 7 = 0 THEN interval '1 h' - n * interval '1 s' END) FROM generate_series(1, 600) n \g /dev/null
SELECT relay_outbox('infinity') \g /dev/null
CREATE TEMP TABLE taken AS SELECT * FROM take('many', 'many', 1000);
SELECT is((SELECT count(*) FROM taken t, publish_status('many', t.id) s
            WHERE t.id = pg_temp.id(text_of(t.payload)) AND (s.partition, s."offset") = (t.partition, t."offset")),
          600::bigint, 'ids_and_offsets_correspond');

-- Cancellation
SELECT configure_queue(g, topic => 'c') FROM unnest('{cg,other}'::text[]) g \g /dev/null
SELECT pg_temp.publish('c', 'done run dead r1 r2 r3 w1 w2 w3 w4'), relay_outbox() \g /dev/null
SELECT pg_temp.take('cg', 'c', 3), pg_temp.acknowledge('cg', 'done'), reject(pg_temp.receipt('cg', 'dead')) \g /dev/null
SELECT release(VARIADIC array_agg(receipt)) FROM take('cg', 'c', 3) \g /dev/null
SELECT pg_temp.publish('c', 'pending'), pg_temp.publish('c', 'scheduled', '1 h') \g /dev/null
SELECT is(ARRAY(SELECT cancel_job('cg', 'c', i) FROM unnest(pg_temp.ids('done run dead') || 0::bigint) i), '{f,f,f,f}',
          'a_running_or_settled_job_cannot_be_cancelled');
SELECT is(ARRAY(SELECT cancel_job('cg', 'c', i) FROM unnest(pg_temp.ids('r2 w1 w3 pending scheduled w3')) i), '{t,t,t,t,t,t}',
          'other_jobs_can');
SELECT is((SELECT string_agg(text_of(payload), ' ' ORDER BY id) FROM jobs WHERE "group" = 'cg'), 'run r1 r3 w2 w4', 'cancelled_jobs_leave_the_view');
SELECT relay_outbox('infinity') \g /dev/null
SELECT is((SELECT waiting::int FROM queues WHERE "group" = 'cg'), 4, 'cancelled_jobs_are_not_counted');
SELECT is(pg_temp.take('cg', 'c', 4), 'r1 r3 w2 w4', 'cancelled_jobs_leave_no_gaps_in_a_batch');
SELECT is(pg_temp.take('cg', 'c'), '', 'cancelled_jobs_are_not_delivered');
SELECT is(pg_temp.status('cg', 'c', 'r2 w1 pending scheduled'), rtrim(repeat('cancelled/0 ', 4)), 'they_stay_cancelled');
SELECT is(pg_temp.take('other', 'c'), 'done run dead r1 r2 r3 w1 w2 w3 w4 pending scheduled', 'other_queues_receive_them');
SELECT reset_offset('cg', 'c', NULL, 'earliest', force => true) \g /dev/null
SELECT is(pg_temp.take('cg', 'c'), 'done run dead r1 r3 w2 w4', 'a_reset_does_not_revive_them');
SELECT pg_temp.wait() \g /dev/null
SELECT ok(cancel_job('cg', 'c', pg_temp.id('w2')), 'a_job_with_an_expired_lease_can_be_cancelled');
SELECT throws_ok($$SELECT pg_temp.acknowledge('cg', 'w2')$$, '55000', NULL, 'its_receipt_is_then_stale');
SELECT is(pg_temp.acknowledge('cg', 'r3 w4'), 2, 'those_of_its_batch_are_not');

-- Records of other producers
SELECT pg_temp.append('k', '{k0,k1,k2}'), configure_queue('kg', topic => 'k') \g /dev/null
INSERT INTO published SELECT text_of(payload), id FROM jobs WHERE "group" = 'kg';
SELECT is(pg_temp.ids('k0 k1 k2'), '{-1,-100001,-200001}', 'other_records_have_negative_ids');
SELECT cancel_job('kg', 'k', pg_temp.id('k1')) \g /dev/null
SELECT is(pg_temp.take('kg', 'k'), 'k0 k2', 'they_can_be_cancelled');
SELECT reject(pg_temp.receipt('kg', 'k2')) \g /dev/null
SELECT is(redrive('kg', 'k', pg_temp.ids('k2')), 1::bigint, 'they_can_be_redriven_even_from_the_outbox');

-- Selective redrive
SELECT pg_temp.publish('d', 'd1 d2 d3 d4 d5'), relay_outbox(), pg_temp.take('dg', 'd'), pg_temp.take('other', 'd') \g /dev/null
SELECT reject(receipt, 'no') FROM held WHERE name LIKE 'd_' ORDER BY name \g /dev/null
SELECT pg_temp.delete_records('d', 5), relay_outbox(), pg_temp.run_steps('expire_job_states()') \g /dev/null
SELECT is(ARRAY[redrive('dg', 'd', NULL), redrive('dg', 'd', '{}'), discard('dg', 'd', NULL), discard('dg', 'd', '{0,NULL}')],
          '{0,0,0,0}', 'no_ids_select_no_dead_letters');
SELECT is(redrive('dg', 'd', ids => pg_temp.ids('d4 d2 d2')), 2::bigint, 'redrive_counts_the_selected_dead_letters');
SELECT is(discard('dg', 'd', ids => pg_temp.ids('d2 d3')), 1::bigint, 'a_redriven_job_cannot_be_discarded');
SELECT is(redrive('dg', 'd', ids => pg_temp.ids('d2 d3')), 0::bigint, 'a_dead_letter_is_settled_once');
SELECT is(pg_temp.status('dg', 'd', 'd1 d2 d3'), 'dead/1/no waiting/0 cancelled/1/no', 'the_status_outlives_the_record');
SELECT is((SELECT string_agg(text_of(payload), ' ' ORDER BY "group", id) FROM dead_letters WHERE topic = 'd'), 'd1 d5 d1 d2 d3 d4 d5',
          'the_other_dead_letters_remain');
SELECT ok(cancel_job('dg', 'd', pg_temp.id('d4')), 'a_redriven_job_can_be_cancelled');
SELECT is(pg_temp.take('dg', 'd'), 'd2', 'a_redriven_job_keeps_its_id');
SELECT reject(pg_temp.receipt('dg', 'd2'), 'still no'), relay_outbox() \g /dev/null
SELECT is((SELECT error FROM dead_letters WHERE "group" = 'dg' AND id = pg_temp.id('d2')), 'still no', 'so_does_its_next_dead_letter');
SELECT is(redrive('dg', 'd'), 3::bigint, 'redriving_all_skips_discarded_jobs');
SELECT is((SELECT array_agg(headers) FROM jobs WHERE "group" = 'dg'), '{NULL,NULL,NULL}', 'redriven_jobs_have_only_their_own_headers');
SELECT reset_offset('dg', 'd', NULL, 'latest') \g /dev/null
SELECT is(pg_temp.status('dg', 'd', 'd1'), 'dead/1/no', 'a_reset_makes_a_redriven_job_dead_again');
SELECT pg_temp.delete_records('d.dlq', 11), pg_temp.publish('d', 'd6'), relay_outbox(), pg_temp.delete_records('d', 6),
       pg_temp.run_steps('expire_job_states()') \g /dev/null
SELECT is((SELECT count(*) FROM topic_definitions t, LATERAL (SELECT FROM record_ids WHERE log_id = t.log_id
                                                               UNION ALL SELECT FROM job_outcomes WHERE log_id = t.log_id) r
            WHERE t.name IN ('d', 'd.dlq')), 0::bigint, 'ids_and_outcomes_expire_with_their_records');
SELECT is(pg_temp.status('dg', 'd', 'd1 d6'), 'unknown unknown', 'the_jobs_are_then_unknown');

-- A rewound dead job
SELECT pg_temp.create_topic('r', 1) \g /dev/null
SELECT pg_temp.publish('r', 'rewound'), relay_outbox(), pg_temp.take('rg', 'r') \g /dev/null
SELECT reject(pg_temp.receipt('rg', 'rewound'), 'no'), relay_outbox() \g /dev/null
SELECT reset_offset('rg', 'r', NULL, 'earliest'), pg_temp.delete_records('r', 1) \g /dev/null
SELECT is(pg_temp.status('rg', 'r', 'rewound'), 'unknown', 'a_rewound_job_whose_record_is_deleted_is_not_completed');
SELECT is(redrive('rg', 'r'), 0::bigint, 'it_is_no_longer_dead');

-- A gap in the offsets
SELECT log_id FROM pg_temp.create_topic('gap', 1) \gset
SELECT configure_queue('gg', topic => 'gap') \g /dev/null
SELECT append_at(:log_id, 0, n::bigint << 40, NULL, 1, 10, false, '{a}', NULL, '{10}') FROM generate_series(0, 2) n \g /dev/null
SET LOCAL statement_timeout = '1 min';
SELECT is(ARRAY(SELECT "offset" >> 40 FROM jobs WHERE "group" = 'gg'), '{0,1,2}', 'the_view_skips_a_gap_at_once');

-- Pausing
SELECT configure_queue('g', paused => true) \g /dev/null
SELECT is(pg_temp.take('g', 't'), '', 'a_paused_queue_delivers_nothing');
SELECT is(pg_temp.acknowledge('g', 'c'), 1, 'its_jobs_can_be_settled');
SELECT configure_queue('g', paused => false) \g /dev/null
SELECT isnt(pg_temp.take('g', 't'), '', 'it_continues_when_resumed');

-- Duplicates and cancel_delayed()
CREATE FUNCTION pg_temp.fate(_name text) RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' of ', s.state, (SELECT name FROM published WHERE id = s.duplicate_of)) FROM publish_status('u', pg_temp.id(_name)) s
$$;
SELECT pg_temp.publish('u', 'first', '1 h', 'once'), relay_outbox('infinity'), pg_temp.publish('u', 'second', '1 h', 'once') \g /dev/null
SELECT is(pg_temp.fate('second'), 'delayed of first', 'a_caller_can_tell_at_once_that_its_key_is_used');
SELECT relay_outbox('infinity') \g /dev/null
SELECT is(ARRAY[pg_temp.fate('first'), pg_temp.fate('second')], '{appended,duplicate of first}', 'a_dropped_record_is_reported');
SELECT is(pg_temp.status('ug', 'u', 'second'), 'cancelled/0/dropped as a duplicate of job ' || pg_temp.id('first'), 'also_as_a_job');
SELECT pg_temp.publish('u', 'x1 x2 y1', '1 h'), cancel_job('ug', 'u', pg_temp.id('x1')) \g /dev/null
SELECT is(ARRAY[cancel_delayed('u', key => 'x'), cancel_delayed('u', key => 'x'::bytea), cancel_delayed('u', key => 7)], '{t,f,f}',
          'delayed_records_can_be_cancelled_by_key');
SELECT pg_temp.publish('u', 'x3', '1 h'), relay_outbox('infinity') \g /dev/null
SELECT is(pg_temp.take('ug', 'u'), 'first y1 x3', 'that_key_does_not_deduplicate');
SELECT is(pg_temp.fate('x2'), 'cancelled', 'a_cancelled_record_is_reported');
SELECT is((SELECT count(*) FROM job_outcomes WHERE record_offset IS NULL), 0::bigint, 'it_leaves_no_outcome');
UPDATE dropped_records SET dropped_at = now() - interval '25 h';
SELECT pg_temp.run_steps('expire_job_states()') \g /dev/null
SELECT is(pg_temp.fate('x2'), 'unknown', 'dropped_records_are_forgotten_after_a_day');

SELECT * FROM finish();
ROLLBACK;
