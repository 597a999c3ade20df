-- Queries count only committed records, unless they ask for the raw log, and find a key as it was published.
BEGIN;
\ir ../helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();
SELECT pgcursus.create_topic('sales', 1), configure_queue('billing', topic => 'sales') \g /dev/null

-- _commits is NULL for a transaction that stays open.
CREATE FUNCTION pg_temp.sell(_total text, _commits boolean) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_temp.init(_total);
  EXECUTE pg_temp.begin_of(_total, 0);
  PERFORM pg_temp.add(_total, 0, 'sales', 0, 1, _total, 'ann');
  PERFORM pg_temp.finish(_total, 0, _commits) WHERE _commits IS NOT NULL;
END
$$;
CREATE FUNCTION pg_temp.totals(_source text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _totals text;
BEGIN
  EXECUTE $q$SELECT string_agg(CASE key_text WHEN 'ann' THEN payload_text ELSE 'marker' END, ' ' ORDER BY "offset") FROM $q$
          || _source INTO _totals;
  RETURN _totals;
END
$$;
SELECT pg_temp.sell('2000', false), publish_now('sales', 'ann', 1), pg_temp.sell('10', true), pg_temp.sell('1000', false),
       pg_temp.sell('500', NULL) \g /dev/null

SELECT is(pg_temp.totals(source), totals, source)
  FROM (VALUES ($$records WHERE topic = 'sales'$$, '1 10'),
               ($$records('sales')$$, '1 10'),
               ($$records('sales', since => 'yesterday', raw => NULL)$$, '1 10'),
               ($$records('sales', last => 2)$$, '1 10'),
               ($$records('sales', key => 'ann', last => 1)$$, '10'),
               ($$records('sales', max_records => 1)$$, '1'),
               ($$jobs WHERE topic = 'sales'$$, '1 10'),
               ($$raw_records WHERE topic = 'sales'$$, '2000 marker 1 10 marker 1000 marker 500'),
               ($$records('sales', raw => true)$$, '2000 marker 1 10 marker 1000 marker 500'),
               ($$records('sales', last => 2, raw => true)$$, 'marker 500')) AS c (source, totals);

SELECT publish_now('sales', 'ann', 3) \g /dev/null
SELECT is(pg_temp.totals(source), '1 10 3', source || ' continues after an open transaction')
  FROM unnest(ARRAY['records', $$records('sales')$$]) AS source;
SELECT pg_temp.finish('500', 0, true) \g /dev/null
SELECT is(pg_temp.totals('records'), '1 10 500 3', 'a_record_appears_when_its_transaction_commits');

SELECT pgcursus.create_topic('keys', 3), pgcursus.create_topic('events', 3, '{"event_sourcing": true}') \g /dev/null
CREATE ROLE test_reader IN ROLE pgcursus_reader;
CREATE FUNCTION pg_temp.found_by(_key text) RETURNS text[] LANGUAGE plpgsql AS $$
DECLARE
  _found text[];
BEGIN
  EXECUTE format($q$SELECT publish_now('keys', %1$s, $1), append_stream('events', %1$s, 1, 'e', $1)$q$, _key) USING _key;
  SET LOCAL ROLE test_reader;
  EXECUTE format($q$SELECT ARRAY(SELECT payload_text FROM records('keys', key => %1$s) UNION ALL
                                 SELECT text_of(payload) FROM read_stream('events', %1$s))$q$, _key) INTO _found;
  RESET ROLE;
  RETURN _found;
END
$$;
SELECT is(pg_temp.found_by(key), ARRAY[key, key], 'a reader finds the key ' || key)
  FROM unnest(ARRAY[$$'CORP\ann'$$, $$'\101'$$, $$'bob'::varchar$$, $$'é'::text$$, $$'c'::char(3)$$, $$'\x00ff'::bytea$$, '7',
                    '8::bigint', '1.50', 'true', $$'{"a":  1}'::json$$, $$'{"b":  1}'::jsonb$$, $$'2026-01-31'::date$$,
                    $$'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'::uuid$$, 'ARRAY[1, 2]', $$ROW(1, 'a')$$]) AS key;
SELECT is((SELECT count(*) FROM records r JOIN streams s ON s.aggregate_text = r.key_text WHERE r.topic = 'keys'), 15::bigint,
          'the_keys_that_are_text_can_be_joined');
SELECT * FROM finish();
ROLLBACK;
