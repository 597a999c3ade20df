-- consume() and project(): the records returned, the committed offset, and errors.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic(t, 1) FROM unnest('{t,other}'::text[]) t \g /dev/null
SELECT log_id AS log FROM topic_definition('t') \gset
SELECT pg_temp.append('t', ARRAY[p]) FROM unnest('{a,b,c,d,e,f,g,h}'::text[]) p \g /dev/null

-- b and the marker c belong to an aborted transaction, f to an open one.
INSERT INTO transaction_states (transactional_id, producer_id, producer_epoch, state, deadline)
VALUES ('x', 'p', 1, 'aborted', 'infinity'), ('y', 'p', 1, 'open', 'infinity');
INSERT INTO transaction_partitions (transaction_id, log_id, partition, first_offset, resolved)
SELECT s.transaction_id, :log, 0, CASE s.state WHEN 'open' THEN 5 ELSE 1 END, s.state <> 'open' FROM transaction_states s;
UPDATE record_batches b SET transaction_id = s.transaction_id, kind = (b.base_offset = 2)::int * 2
  FROM transaction_states s
 WHERE b.log_id = :log AND b.base_offset = ANY (CASE s.state WHEN 'open' THEN '{5}' ELSE '{1,2}' END::bigint[]);

CREATE FUNCTION pg_temp.got(_max int DEFAULT 100, _bytes bigint DEFAULT 1000000, _group text DEFAULT 'g') RETURNS text
LANGUAGE sql AS $$
  SELECT string_agg(c."offset" || ':' || convert_from(c.payload, 'UTF8'), ' ')
    FROM pgcursus.consume(_group, 't', _max, _bytes) c
$$;
SELECT is(pg_temp.got(0), NULL, 'a_limit_of_zero_returns_nothing');
SELECT is((SELECT g.topics FROM groups g WHERE g."group" = 'g'), '{t}', 'a_limit_of_zero_still_registers_the_group');
SELECT is(pg_temp.got(1), '0:a', 'the_earliest_comes_first');
SELECT is(pg_temp.committed('g', 't'), 3::bigint, 'aborted_records_and_markers_are_skipped');
SELECT is(pg_temp.got(), '3:d 4:e', 'later_records_are_returned_up_to_an_open_transaction');
SELECT is(pg_temp.got(), NULL, 'nothing_after_an_open_transaction_is_returned');
SELECT is(pg_temp.committed('g', 't'), 5::bigint, 'the_group_waits_at_the_open_transaction');
UPDATE transaction_partitions SET resolved = true;
UPDATE transaction_states SET state = 'aborted';
SELECT is(pg_temp.got(_bytes => 1), '6:g', 'max_bytes_limits_the_result');
SELECT is(pg_temp.got(_bytes => 0), '7:h', 'the_first_record_is_returned_despite_max_bytes');
SELECT is(pg_temp.committed('g', 't'), 8::bigint, 'the_group_has_everything');
SELECT is(pg_temp.got(_group => 'h'), '0:a 3:d 4:e 6:g 7:h', 'each_group_gets_all_records');

-- Empty batches, which only record the end offset, do not block consumers.
UPDATE record_batches SET record_count = 0, payloads = '{}' WHERE log_id = :log AND base_offset = 7;
SELECT is((pg_temp.got(_group => 'i'), pg_temp.committed('i', 't'))::text, '("0:a 3:d 4:e 6:g",8)', 'an_empty_batch_is_skipped');
SELECT is_empty($$SELECT * FROM lagging_partitions((SELECT group_id FROM groups WHERE "group" = 'i'), $$ || :log || ', 1, NULL)',
                'no_records_remain');

SELECT throws_ok(r.statement, r.state::char(5), NULL, r.name)
  FROM (VALUES ($$SELECT consume('g', 'nope')$$, '42704', 'an_unknown_topic_is_rejected'),
               ($$SELECT consume('g', 'other')$$, '22023', 'a_topic_outside_the_group_is_rejected'),
               ($$SELECT consume('a b', 't')$$, '22023', 'a_blank_in_the_name_is_rejected'),
               ($$SELECT consume(NULL, 't')$$, '22023', 'a_null_name_is_rejected'),
               ($$SELECT consume('g', 't', -1)$$, '22023', 'a_negative_number_is_rejected'),
               ($$SELECT consume('g', 't', 1, NULL)$$, '22023', 'a_null_limit_is_rejected')) AS r (statement, state, name);

-- project()
CREATE TABLE public.totals (key text PRIMARY KEY, n int);
CREATE FUNCTION public.count_record(_record log_record) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO public.totals VALUES (current_user, 1) ON CONFLICT (key) DO UPDATE SET n = totals.n + 1;
  IF _record.payload = 'bad' THEN
    RAISE 'bad record';
  END IF;
END
$$;
CREATE ROLE test_worker IN ROLE pgcursus_reader, pgcursus_writer;
CREATE ROLE test_mover IN ROLE pgcursus_writer;
GRANT USAGE ON SCHEMA public TO test_worker;
GRANT ALL ON public.totals TO test_worker;
SET LOCAL ROLE test_worker;
SELECT pgcursus.project('p', 't', 'public.count_record', 3) AS first, pgcursus.project('p', 't', 'public.count_record') AS second,
       pgcursus.project('p', 't', 'public.count_record') AS third \gset
RESET ROLE;
SELECT is(format('%s %s %s', :first, :second, :third), '3 1 0', 'a_handler_gets_each_record_once');
SELECT is((SELECT array_agg(t::text) FROM public.totals t), '{"(test_worker,4)"}', 'it_runs_as_the_caller');
SELECT pg_temp.append('t', '{good,bad}') \g /dev/null
SELECT throws_ok($$SELECT project('p', 't', 'public.count_record')$$, 'P0001', 'bad record', 'a_handler_error_propagates_to_the_caller');
SELECT is(pg_temp.committed('p', 't'), 8::bigint, 'a_handler_error_leaves_the_committed_offset_unchanged');
SELECT throws_like($$SET LOCAL ROLE test_mover; SELECT pgcursus.consume('p', 't')$$, 'role "test_mover" is not allowed to read records',
                   'consume_requires_read_permission');
SELECT * FROM finish();
ROLLBACK;
