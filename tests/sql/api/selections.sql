-- No call takes more than its caller has asked for: a NULL selects nothing, consume() notices a LIMIT, and text is not bytes.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pgcursus.create_topic('t', 1), pgcursus.create_topic('events', 1, '{"event_sourcing": true}'), create_bucket('b'),
       create_object_store('s'), set_test_database() \g /dev/null
SELECT publish_now('t', 'bob', jsonb_build_object('n', n)) FROM generate_series(1, 20) n \g /dev/null
SELECT publish('t', 'bob', 'later', deliver_at => '3000-01-01'), append_stream('events', 'bob', 1, 'Opened', 'x'),
       save_snapshot('events', 'bob', 1, 'x'), kv_put('b', 'bob', 'x'), object_put('s', 'bob', 'x') \g /dev/null
SELECT reject(receipt) FROM take('q', 't') \g /dev/null
SELECT relay_outbox() \g /dev/null

-- Runs a statement and its deferred checks, and undoes them. Returns its first value, or "refused".
CREATE FUNCTION pg_temp.outcome(_statement text, _query text DEFAULT NULL) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _value text;
BEGIN
  IF _query IS NOT NULL THEN
    EXECUTE _statement;
  END IF;
  EXECUTE coalesce(_query, _statement) INTO _value;
  SET CONSTRAINTS ALL IMMEDIATE;
  RAISE '%', coalesce(_value, 'nothing');
EXCEPTION
  WHEN raise_exception THEN RETURN SQLERRM;
  WHEN OTHERS THEN RETURN 'refused: ' || SQLERRM;
END
$$;

SELECT matches(pg_temp.outcome('SELECT ' || c), '^(0|false|nothing|refused: .*)$', 'a_null_selects_nothing: ' || c)
  FROM unnest(ARRAY[
    $$count(*) FROM records('t', key => NULL)$$, $$count(*) FROM records('t', key => NULL::int, last => 1)$$,
    $$count(*) FROM records('t', key => 'null'::jsonb)$$, $$count(*) FROM records('t', key => (SELECT NULL::bytea))$$,
    $$count(*) FROM records('t', contains => NULL)$$, $$count(*) FROM records('t', key => 'bob', contains => NULL)$$,
    $$(erase('t', key => NULL::text, since => '2000-01-01')).records$$, $$(erase('t', key => 'bob', offsets => NULL)).records$$,
    $$(erase('t', since => '2000-01-01', offsets => NULL)).records$$, $$(erase('t', offsets => ARRAY[NULL]::bigint[])).records$$,
    $$cancel_delayed('t', id => NULL)$$, $$cancel_delayed('t', key => NULL::text)$$, $$cancel_delayed('t', idempotency_key => NULL)$$,
    $$count(*) FROM read_stream('events', NULL)$$, $$count(payload) FROM read_snapshot('events', NULL)$$,
    $$redrive('q', 't', NULL)$$, $$discard('q', 't', NULL)$$, $$cancel_job('q', 't', NULL)$$, $$cancel_jobs('q', 't', NULL)$$,
    $$run_job_now('q', 't', NULL)$$, $$(change_jobs('q', 't', 'cancel', ids => NULL)).changed$$,
    $$(change_jobs('q', 't', 'retry', event_type => NULL)).changed$$, $$count(id) FROM describe_job('q', 't', NULL)$$,
    $$count(value) FROM kv_get('b', NULL)$$, $$count(*) FROM kv_history('b', NULL)$$, $$kv_delete('b', NULL)$$, $$kv_purge('b', NULL)$$,
    $$object_get('s', NULL)$$, $$count(*) FROM object_parts('s', NULL)$$, $$object_delete('s', NULL)$$]) c;
SELECT is((SELECT count(*) FROM records('t', NULL, NULL, NULL, NULL, NULL, last => NULL)), 20::bigint, 'a_null_bound_or_partition_is_no_limit');
SELECT is((SELECT count(*) FROM records('t', key => 'bob', contains => '{"n": 3}')), 1::bigint, 'a_key_and_a_document_select');

\set next 'SELECT min("offset") FROM consume(''g'', ''t'')'
SELECT alike(pg_temp.outcome(s, :'next'), 'refused: %all 20 records%group "g"%max_records%', 'stopping_early_fails_the_commit: ' || s)
  FROM unnest(ARRAY[
    $$SELECT * FROM consume('g', 't') LIMIT 1$$, $$SELECT * FROM consume('g', 't') LIMIT 19$$, $$SELECT consume('g', 't') LIMIT 1$$,
    $$SELECT EXISTS (SELECT FROM consume('g', 't'))$$, $$WITH c AS (SELECT * FROM consume('g', 't')) SELECT key FROM c WHERE "offset" > 3 LIMIT 1$$,
    $$DO 'DECLARE r record; BEGIN SELECT * INTO r FROM consume(''g'', ''t''); END'$$,
    $$DO 'DECLARE r record; BEGIN FOR r IN SELECT * FROM consume(''g'', ''t'') LOOP EXIT; END LOOP; END'$$,
    $$SET CONSTRAINTS ALL IMMEDIATE; SET LOCAL session_replication_role = replica; SELECT * FROM consume('g', 't') LIMIT 1$$]) s;
SELECT is(pg_temp.outcome(v.statement, :'next'), v.next, 'a_statement_that_fetches_all_commits: ' || v.statement)
  FROM (VALUES ($$SELECT * FROM consume('g', 't', 5) LIMIT 5$$, '5'), ($$SELECT EXISTS (SELECT FROM consume('g', 't', 1))$$, '1'),
               ($$SELECT * FROM consume('g', 't', 5) WHERE "offset" = 1$$, '5'), ($$SELECT count(*) FROM consume('g', 't', 5)$$, '5'),
               ($$SELECT * FROM consume('g', 't') LIMIT 0$$, '0'), ($$SELECT * FROM consume('g', 't', (SELECT 5))$$, '5'),
               ($$SET CONSTRAINTS ALL IMMEDIATE; SELECT * FROM consume('g', 't', 5)$$, '5'),
               ($$SELECT * FROM generate_series(1, 3) n, consume('g', 't', n + 1)$$, '9'),
               ($$SELECT * FROM generate_series(1, 3) n JOIN consume('g', 't', 5) c ON c."offset" > n$$, '5')) v (statement, next);

SELECT alike(pg_temp.outcome('SELECT ' || c), 'refused: %escaped bytes%::bytea%convert_to%', 'escaped_bytes_are_no_text: ' || c)
  FROM unnest(ARRAY[
    $$publish('t', payload => '\x7b7d')$$, $$publish('t', '\x', 1)$$, $$publish_now('t', '\x7B'::varchar, 1)$$,
    $$publish_batch('t', ARRAY['\x61'], ARRAY[1])$$, $$erase('t', key => '\x626f62')$$, $$count(*) FROM records('t', key => '\x626f62')$$,
    $$append_stream('events', 'ann', 1, 'Opened', '\x00')$$, $$kv_put('b', 'k', '\x00')$$, $$schedule('s', 't', '@daily', payload => '\x00')$$]) c;
SELECT is(ARRAY(SELECT text_of(bytes_of(t)) FROM unnest(ARRAY['\x7', '\xyz', 'a\x00', '\X00']) t), ARRAY['\x7', '\xyz', 'a\x00', '\X00'],
          'other_text_with_a_backslash_is_stored');
SELECT is((SELECT count(*) FROM records('t', key => '\x626f62'::bytea)), 20::bigint, 'the_cast_gives_the_bytes');
SELECT * FROM finish();
ROLLBACK;
