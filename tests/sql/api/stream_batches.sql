-- append_stream_batch, save_snapshot and read_snapshot. tests/sql/concurrency/event_batches.py compares batches with single calls.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
\o /dev/null
SELECT FROM pg_temp.create_topic('t', 1, _event_sourcing => true);
SELECT FROM pg_temp.create_topic('r', 1, _event_sourcing => true, _aggregate_replay => true, _idempotent => true);
SELECT pgcursus.create_topic('small', 1, '{"event_sourcing": true, "max.message.bytes": 100}');
\o

SELECT is(append_stream_batch('t', 7, 1, '{a,b}', ARRAY['{"x":1}', '"y"']::jsonb[]), 2::bigint, 'the_new_version_is_returned');
SELECT is(array_agg(text_of(e.payload)), ARRAY['{"x": 1}', 'y'], 'keys_and_payloads_have_any_type') FROM read_stream('t', '7') e;
SELECT is(append_stream_batch('t', 7, 3, '[5:6]={c,d}', '{{c},{d}}'::text[]), 4::bigint, 'arrays_have_any_shape');
SELECT is(array_agg(e.event_type || text_of(e.payload)), '{cc,dd}', 'and_are_read_in_order') FROM read_stream('t', 7, 3) e;
SELECT is(append_stream_batch('t', 7, 5, NULL, '{}'::text[]), 4::bigint, 'an_empty_batch_returns_the_current_version');
SELECT is(append_stream_batch('small', 'k', 1, NULL, array_fill(repeat('x', 90), '{3}')), 3::bigint, 'the_size_limit_is_per_event');
SELECT is(append_stream_batch('r', 'k', 1, NULL, ARRAY['v', 'w'], NULL, NULL, '{1,2}', 'p', 1), 2::bigint, 'events_have_ids');

SELECT throws_ok('SELECT append_stream_batch(' || arguments || ')', c.sqlstate, NULL, arguments)
  FROM (VALUES
    ('40001', $$'t', 7, 4, NULL, ARRAY['v', 'w']; 't', 7, 6, NULL, ARRAY['v']; 't', 7, 0, NULL, ARRAY['v']; 't', 7, 4, NULL, NULL::text[];
                'r', 'k', 4, NULL, ARRAY['v', 'w'], NULL, NULL, '{3,4}', 'p', 3$$),
    ('22023', $$'t', 7, 5, '{a}', ARRAY['v', 'w']; 't', 7, 5, NULL, ARRAY['v'], '{a,b}'; 't', 7, 5, NULL, ARRAY['v'], NULL, '{}';
                't', 7, 5, NULL, ARRAY['v', '']; 't', 7, 5, NULL, ARRAY['v', NULL]; 't', 7, 5, NULL, ARRAY['v', 'w'], NULL, '{1,-1}';
                't', '', 1, NULL, ARRAY['v']; 't', 7, NULL, NULL, ARRAY['v']; 't', 7, 9223372036854775807, NULL, ARRAY['v', 'w'];
                'small', 'k', 4, NULL, ARRAY['v', repeat('x', 100)]; 'r', 'k', 3, NULL, ARRAY['v', 'w'], NULL, NULL, '{3,NULL}', 'p', 3$$),
    ('23505', $$'r', 'k', 3, NULL, ARRAY['v', 'w'], NULL, NULL, '{3,3}', 'p', 3; 'r', 'k', 3, NULL, ARRAY['v', 'w'], NULL, NULL, '{3,1}', 'p', 3;
                'r', 'k', 1, NULL, ARRAY['v', 'other'], NULL, NULL, '{1,2}', 'p', 1$$),
    ('55000', $$'r', 'k', 3, NULL, ARRAY['v', 'w'], NULL, NULL, '{3,4}', 'p', 2; 'r', 'k', 3, NULL, ARRAY['v', 'w'], NULL, NULL, '{3,4}', 'p', 4$$)
  ) AS c (sqlstate, calls), regexp_split_to_table(c.calls, E';\\s+') AS arguments;

SELECT append_stream_batch('t', 'long', 1, NULL, array_agg(md5(n::text))) FROM generate_series(1, 2000) n \g /dev/null
SELECT cmp_ok(count(*), '<=', 40::bigint, 'events_share_rows') FROM record_batches b WHERE b.keys[1] = 'long';
SELECT append_stream_batch('t', 'mixed', 1, NULL, array_agg(CASE WHEN n = 50 THEN l.text ELSE 'v' END))
  FROM generate_series(1, 100) n, (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 20000) i) l (text) \g /dev/null
SELECT count(append_stream('t', 'single', n, NULL, 'v')) FROM generate_series(1, 100) n \g /dev/null
SELECT pg_temp.buffers($$SELECT * FROM read_stream('t', 'single')$$) AS hundred \gset
SELECT cmp_ok(pg_temp.buffers($$SELECT * FROM read_stream('t', 'long')$$), '<', 20 * :hundred * 2, 'reading_takes_linear_work');
SELECT cmp_ok(pg_temp.buffers($$SELECT * FROM read_stream('t', 'mixed')$$), '<', :hundred * 2, 'a_large_event_is_read_once');

SELECT append_stream_batch('r', 'k', 3, NULL, ARRAY['x', 'y', 'z'], NULL, NULL, '{3,4,5}', 'p', 3) \g /dev/null
SELECT trim_partition(t.log_id, 0, 3) FROM topic_definition('r') t \g /dev/null
SELECT is(array_agg(e.version || text_of(e.payload)), '{4y,5z}', 'a_batch_can_be_trimmed') FROM read_stream('r', 'k', 4) e;
SELECT is(p.sequences, '{4,5}', 'a_trimmed_batch_keeps_its_sequences')
  FROM topic_definition('r') t, read_stream_page(t.log_id, 'k', 4, NULL, false, 10, 1000, 10) p;

SELECT is_empty($$SELECT * FROM read_snapshot('t', 7)$$, 'there_is_no_snapshot_at_first');
SELECT lives_ok(format($$SELECT save_snapshot('t', 7, 2, %s)$$, v.argument)) || E'\n' ||
       results_eq($$SELECT * FROM read_snapshot('t', '7')$$, format('VALUES (2::bigint, %L::bytea)', v.bytes), v.argument)
  FROM (VALUES ($$'text'$$, 'text'), ($$'{"a":1}'::json$$, '{"a":1}'), ($$'{"a":1}'::jsonb$$, '{"a": 1}'),
               ($$'\x00ff'::bytea$$, '\x00ff'), ('12', '12')) AS v (argument, bytes);
SELECT throws_ok($$SELECT save_snapshot('t', 7, 1, 'old')$$, '55000', 'snapshot version regression: 2 is stored, got 1');
SELECT throws_ok($$SELECT save_snapshot('t', 7, 5, 'early')$$, '22023', 'snapshot version 5 exceeds the version of the stream (4)');
SELECT throws_ok('SELECT save_snapshot(' || arguments || ')', '22023', NULL, arguments)
  FROM unnest(ARRAY[$$'t', '', 0, 'v'$$, $$'t', 7, 2, ''$$, $$'t', 7, NULL, 'v'$$, $$'t', 7, -1, 'v'$$,
                    $$'t', 7, 2, decode(repeat('00', 11010048), 'hex')$$]) AS arguments;
SELECT is(json_string_bytes(E'a"\n\x01\x7f'::text::bytea), 19::bigint, 'a_snapshot_is_measured_as_the_broker_escapes_it');

CREATE ROLE test_reader IN ROLE pgcursus_reader;
CREATE ROLE test_stranger;
GRANT USAGE ON SCHEMA pgcursus TO test_stranger;
SELECT throws_ok(format('SET LOCAL ROLE %s; SELECT pgcursus.%s', c.role, c.call), '42501', NULL, c.role || ' is denied ' || c.call)
  FROM (VALUES ('test_reader', $$append_stream_batch('t', 7, 5, NULL, ARRAY['v'])$$), ('test_reader', $$save_snapshot('t', 7, 2, 'v')$$),
               ('test_stranger', $$read_snapshot('t', 7)$$)) AS c (role, call);

SELECT * FROM finish();
ROLLBACK;
