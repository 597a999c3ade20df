-- dead_letter_offsets(), show_dead_letters() and redriving all of them.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic(t, 1) FROM unnest('{t,t.dlq}'::text[]) t \g /dev/null
SELECT configure_queue('q', topic => 't'), dead_letter_topic((topic_definition('t')).log_id, '.dlq') \g /dev/null

CREATE FUNCTION pg_temp.write_letters(_count int, VARIADIC _groups text[]) RETURNS void LANGUAGE sql AS $$
  SELECT append(t.log_id, NULL, 0, _count, _count, false, false, 1, false, NULL, NULL, NULL, NULL,
                array_fill('x'::bytea, ARRAY[_count]), NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
                _headers => array_fill(join_headers(h.block, dead_letter_signature(NULL, 'x', NULL, NULL, h.block, NULL, NULL, NULL, NULL)),
                                       ARRAY[_count]))
    FROM topic_definitions t,
         (SELECT int4send(2 * cardinality(_groups))
                 || string_agg(substr(header_block(jsonb_build_object('__dlq.errors.group', g, '__dlq.errors.topic', 't')), 5), '') AS block
            FROM unnest(_groups) g) h
   WHERE t.name = 't.dlq'
$$;
CREATE FUNCTION pg_temp.page(_before bigint) RETURNS text LANGUAGE sql AS $$
  SELECT format('%s older %s', ARRAY(SELECT l ->> 'dead_letter_offset' FROM json_array_elements(p.dead_letters) l), p.older)
    FROM show_dead_letters('q', 't.dlq', NULL, _before, 2, 10) p
$$;

SELECT pg_temp.write_letters(2, 'q'), pg_temp.write_letters(1, 'qq'), pg_temp.write_letters(1, 'q', 'other'),
       pg_temp.write_letters(1, 'other', 'q') \g /dev/null
SELECT is(dead_letter_offsets('q', (topic_definition('t.dlq')).log_id, NULL, 100)::text, '("{[0,2),[4,5)}",)', 'the_last_failure_names_the_queue');
SELECT results_eq($$SELECT dead_letter_offset FROM dead_letters WHERE "group" = 'q' ORDER BY 1$$,
                  'VALUES (0::bigint), (1), (4)', 'the_view_agrees');
SELECT is(pg_temp.page(NULL), '{4,1} older 1', 'pages_start_with_the_newest');
SELECT is(pg_temp.page(1), '{0} older ', 'a_page_can_start_inside_a_batch');
SELECT is(pg_temp.page(0), '{} older ', 'nothing_precedes_the_start');
SELECT is(change_jobs('q', 't', 'retry', all_jobs => true, state => 'dead')::text, '(0,3,)', 'letters_without_an_offset_are_skipped');

SELECT pg_temp.write_letters(5000, 'other'), pg_temp.write_letters(5002, 'other') \g /dev/null
SELECT is((SELECT (b.dead_letters, b.has_more_dead_letters)::text FROM queue_backlog('q') b), '(0,t)',
          'a_count_that_stops_early_says_so');
SELECT is(pg_temp.page(NULL), '{} older 7', 'an_empty_page_says_where_to_continue');
SELECT is(pg_temp.page(7), '{4,1} older 1', 'the_next_page_has_the_letters');
SELECT * FROM finish();
ROLLBACK;
