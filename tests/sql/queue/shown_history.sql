-- The history in show_job() and show_attempts(), and the key in show_jobs() and show_dead_letters().
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
SELECT no_plan();
SET client_min_messages = error;
SELECT pg_temp.create_topic(t, 1) FROM unnest('{t,u,big}'::text[]) t \g /dev/null
SELECT configure_queue('g', topic => t, history => '1 day') FROM unnest('{t,u,big}'::text[]) t \g /dev/null
SELECT configure_queue('other', topic => 't', history => '1 day'), configure_queue('plain', topic => 't') \g /dev/null

-- Pages as 'name/attempt/outcome ... | ...'.
CREATE FUNCTION pg_temp.pages(_key bytea, _max_count int DEFAULT 100, _page text DEFAULT NULL) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT concat((SELECT string_agg(concat_ws('/', j.name, a ->> 'attempt', a ->> 'outcome'), ' ' ORDER BY n)
                           FROM json_array_elements(p.attempts) WITH ORDINALITY e (a, n)
                           LEFT JOIN published j ON j.id = (a ->> 'id')::bigint),
                        CASE WHEN p.next_page IS NOT NULL THEN ' | ' || pg_temp.pages(_key, _max_count, p.next_page) END)
            FROM show_attempts('g', 't', _key, NULL, _page, _max_count, 10) p);
END
$$;
CREATE FUNCTION pg_temp.shown(_name text) RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', j.state, j.key #>> '{}',
                   (SELECT string_agg(concat_ws('/', a ->> 'attempt', a ->> 'outcome', a ->> 'error'), ' ') FROM json_array_elements(j.history) a),
                   j.result, j.result_bytes)
    FROM show_job('g', 't', pg_temp.id(_name), NULL, 10) j
$$;
CREATE PROCEDURE pg_temp.fail(_name text, _error text) LANGUAGE sql AS $$
  SELECT advance_clock('1 ms'), pg_temp.take('g', 't', 1);
  SELECT retry(pg_temp.receipt('g', _name), '0', _error);
$$;

SELECT pg_temp.publish('t', 'a1'), relay_outbox() \g /dev/null
CALL pg_temp.fail('a1', 'first');
CALL pg_temp.fail('a1', 'second');
SELECT pg_temp.publish('t', 'a2 b1 _1'), relay_outbox(), advance_clock('1 ms'), pg_temp.take('g', 't'), pg_temp.take('other', 't') \g /dev/null
SELECT acknowledge(pg_temp.receipt('g', 'a1'), result => '{"sent": 123456}'), advance_clock('1 ms') \g /dev/null
SELECT pg_temp.acknowledge('g', 'a2 b1 _1'), pg_temp.acknowledge('other', 'a1 a2 b1 _1') \g /dev/null
SELECT pg_temp.publish('u', 'a3'), relay_outbox(), pg_temp.take('g', 'u'), pg_temp.acknowledge('g', 'a3') \g /dev/null

SELECT is(pg_temp.shown('a1'), 'completed a 1/failed/first 2/failed/second 3/completed {"sent": 1 16',
          'a_job_has_its_attempts_and_the_start_of_its_result');
SELECT is(pg_temp.pages(NULL, 2), '_1/1/completed b1/1/completed | a2/1/completed a1/3/completed | a1/2/failed a1/1/failed',
          'pages_divide_a_batch_and_have_no_other_topic_or_queue');
SELECT is(pg_temp.pages('a', 3), 'a2/1/completed a1/3/completed a1/2/failed | a1/1/failed', 'the_attempts_of_a_key_are_found');
SELECT is((SELECT attempts::text FROM show_attempts('g', 't', NULL, 'task', NULL, 10, 10)), '[]', 'a_task_narrows_the_list');
SELECT ok((SELECT attempts IS NULL FROM show_attempts('plain', 't', NULL, NULL, NULL, 10, 10))
          AND (SELECT history IS NULL FROM show_job('plain', 't', pg_temp.id('a1'), NULL, 10)), 'no_history_differs_from_an_empty_one');
SELECT throws_ok(format($$SELECT pg_temp.pages(NULL, 1, %L)$$, p), 'PC001', 'invalid_page', 'an_invalid_page_is_rejected')
  FROM unnest('{"",log:0:0,1.0:1:1,9999999999999.000000:1:1}'::text[]) p;
SELECT is(pg_temp.pages('b', 1, '999999999999.999999:-9999999999999999999:9999999999'), 'b1/1/completed', 'the_largest_page_is_valid');

SELECT pg_temp.publish('t', 'c1'), relay_outbox() \g /dev/null
CALL pg_temp.fail('c1', 'lost');
SELECT pg_temp.delete_records('t', 5) \g /dev/null
SELECT alike(pg_temp.shown('a1'), 'completed a 1/failed/first %{"sent"%', 'the_history_outlives_the_record');
SELECT alike(pg_temp.shown('c1'), '% c 1/failed/lost%', 'every_listed_job_can_be_shown');

SELECT configure_queue('g', max_attempts => 200), pg_temp.publish('t', 'd1'), relay_outbox() \g /dev/null
DO $$ BEGIN FOR _ IN 1 .. 103 LOOP CALL pg_temp.fail('d1', 'again'); END LOOP; END $$;
SELECT results_eq($$SELECT history -> 0 ->> 'attempt', history -> -1 ->> 'attempt', history_count
                      FROM show_job('g', 't', pg_temp.id('d1'), NULL, 10)$$,
                  $$VALUES ('4', '103', 103::bigint)$$, 'a_job_has_only_its_last_100_attempts');
SELECT advance_clock('25 hours') \g /dev/null
SELECT is(pg_temp.pages(NULL) || pg_temp.pages('d') || pg_temp.shown('d1'), 'retrying d', 'attempts_that_are_due_for_pruning_are_hidden');

-- Unsettled and dead jobs by key. The lists cut keys to 4 bytes here.
CREATE FUNCTION pg_temp.waiting(_key bytea, _page text DEFAULT NULL) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT concat((SELECT string_agg(j ->> 'offset', ' ') FROM json_array_elements(p.jobs) j),
                        CASE WHEN p.next_page IS NOT NULL THEN ' | ' || pg_temp.waiting(_key, p.next_page) END)
            FROM show_jobs('g', 'u', 'waiting', NULL, _page, 2, 1, _key) p);
END
$$;
SELECT publish_now('u', k, 'x'::text) FROM unnest('{ann-1,ann-12,ann-1€,ann-1,ann-,ann-1,ann-1}'::text[]) k \g /dev/null
SELECT is(pg_temp.waiting('ann-1'), '1 4 | 6 7', 'waiting_jobs_are_selected_by_their_whole_key');
SELECT reject(receipt), relay_outbox() FROM take('g', 'u', 5) \g /dev/null
SELECT is(ARRAY(SELECT j ->> 'offset' FROM show_dead_letters('g', 'u.dlq', NULL, NULL, 10, 1, 'ann-1') p, json_array_elements(p.dead_letters) j),
          '{4,1}', 'so_are_dead_jobs');

-- Cost
CREATE PROCEDURE pg_temp.work(_batches int) LANGUAGE plpgsql AS $$
BEGIN
  FOR _ IN 1 .. _batches LOOP
    PERFORM advance_clock('1 ms'), count(*) FROM publish_batch_now('big', array_fill('busy'::text, '{200}'), array_fill('x'::text, '{200}'));
    PERFORM acknowledge(VARIADIC array_agg(receipt)) FROM take('g', 'big', 200);
  END LOOP;
END
$$;
CREATE FUNCTION pg_temp.cost() RETURNS int LANGUAGE sql AS $$
  SELECT pg_temp.buffers($q$SELECT count(*) FROM unnest('{NULL,busy,rare}'::bytea[]) k, show_attempts('g', 'big', k, NULL, NULL, 10, 10)$q$)
       + pg_temp.buffers($q$SELECT * FROM show_job('g', 'big', -1, NULL, 10)$q$)
$$;
SELECT pg_temp.take('g', 't'), pg_temp.acknowledge('g', 'd1') \g /dev/null
CALL pg_temp.work(3);
SELECT pg_temp.cost() AS small \gset
CALL pg_temp.work(48);
SELECT cmp_ok(pg_temp.cost(), '<', 2 * :small, 'the_cost_does_not_depend_on_the_length_of_the_history');
SELECT is(pg_temp.pages(NULL), ' | d1/104/completed', 'a_page_ends_after_10000_attempts_of_another_topic');
SELECT * FROM finish();
ROLLBACK;
