-- The shortcuts of the record views and of records() give the results of the plain conversions, and avoid their cost.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET LOCAL jit = off;
SELECT setseed(0.25), pgcursus.create_topic('t', 1), pgcursus.create_topic('bytes', 1), pgcursus.create_topic('large', 1) \g /dev/null

CREATE FUNCTION pg_temp.pick(_choices anyarray) RETURNS anyelement LANGUAGE sql AS $$
  SELECT _choices[1 + floor(random() * cardinality(_choices))]
$$;
-- A JSON string in which some characters are escapes.
CREATE FUNCTION pg_temp.spell_string(_text text) RETURNS text LANGUAGE sql AS $$
  SELECT '"' || coalesce(string_agg(CASE
           WHEN random() < 0.85 THEN substr(to_json(c)::text, 2, length(to_json(c)::text) - 2)
           WHEN c = '😀' THEN '\ud83d\uDE00'
           WHEN c = '/' AND random() < 0.5 THEN '\/'
           ELSE '\u' || pg_temp.pick(ARRAY[upper(h), h]) END, ''), '') || '"'
    FROM string_to_table(_text, NULL) c, lpad(to_hex(ascii(c)), 4, '0') h
$$;
CREATE FUNCTION pg_temp.spell_number(_number numeric) RETURNS text LANGUAGE sql AS $$
  SELECT CASE WHEN e = 0 THEN round(_number, pg_temp.pick('{4,6}'::int[]))::text WHEN abs(e) > 6 THEN _number::text
              ELSE trim_scale(_number * ('1e' || -e)::numeric) || pg_temp.pick('{e,E}'::text[]) || e END
    FROM (SELECT floor(random() * 25)::int - 12 AS e OFFSET 0) r
$$;
CREATE FUNCTION pg_temp.random_json(_depth int) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _texts CONSTANT text[] := ARRAY['', 'a', 'c77', 'für Zoë', '東京', '😀', 'a/b', 'say "hi"', 'C:\dir\', E'two\nlines', '100%', 'a_b',
                                  'true', repeat('long ', 10)];
  _kind  CONSTANT float8 := random() * CASE WHEN _depth = 0 THEN 0.5 ELSE 1 END;
BEGIN
  RETURN CASE
    WHEN _kind < 0.25 THEN pg_temp.spell_string(pg_temp.pick(_texts))
    WHEN _kind < 0.45 THEN pg_temp.spell_number(pg_temp.pick('{0,7,-7,100,12345,1020300,0.005,12.5,-987654.321}'::numeric[]))
    WHEN _kind < 0.5 THEN pg_temp.pick('{true,false,"null"}'::text[])
    WHEN _kind < 0.65 THEN '[' || array_to_string(ARRAY(
      SELECT pg_temp.random_json(_depth - 1) FROM generate_series(1, (random() * 3)::int)), ', ') || ']'
    ELSE '{' || array_to_string(ARRAY(
      SELECT pg_temp.spell_string(pg_temp.pick(_texts)) || ' : ' || pg_temp.random_json(_depth - 1)
        FROM generate_series(1, (random() * 3)::int)), ',') || '}' END;
END
$$;

-- Batches of ten records, with invalid JSON, tombstones, a gap, an open transaction and a log start offset inside a batch.
SELECT pg_temp.append('t', array_agg(CASE WHEN random() < 0.05 THEN pg_temp.pick(ARRAY[NULL, '{"a": "c77"', '"\u0000"'])
                                          ELSE pg_temp.random_json(2) END))
  FROM generate_series(1, 500) n GROUP BY n % 50 \g /dev/null
DELETE FROM record_batches WHERE base_offset = 100;
UPDATE record_batches SET transaction_id = 77 WHERE base_offset = 200;
SELECT trim_partition(t.log_id, 0, 4) FROM topic_definition('t') t \g /dev/null
CREATE TEMP TABLE parsed AS SELECT "offset", json_of(payload) AS value FROM records WHERE topic = 't';
CREATE TEMP TABLE searches AS
SELECT DISTINCT s.value
  FROM (SELECT value FROM parsed WHERE "offset" % 5 = 0
        UNION ALL
        SELECT jsonb_build_object(m.key, m.value) FROM parsed, jsonb_each(parsed.value) m
         WHERE jsonb_typeof(parsed.value) = 'object' AND "offset" % 5 = 1
        UNION ALL
        SELECT pg_temp.random_json(n % 2)::jsonb FROM generate_series(1, 100) n
        UNION ALL
        SELECT jsonb_agg(n) FROM generate_series(1, 5000) n) s
 WHERE s.value IS NOT NULL;
SELECT cmp_ok((SELECT count(*) FROM searches s, parsed p WHERE p.value @> s.value), '>', 500::bigint, 'many_searches_have_results');
SELECT is_empty($$
  SELECT s.value FROM searches s
   WHERE ARRAY(SELECT "offset" FROM records('t', contains => s.value))
      <> ARRAY(SELECT "offset" FROM parsed p WHERE p.value @> s.value ORDER BY 1)$$, 'contains_equals_the_operator');
SELECT is(ARRAY(SELECT "offset" FROM records('t', from_offset => 55, contains => '7', last => 5, max_records => 3)),
          (ARRAY(SELECT * FROM (SELECT "offset" FROM parsed WHERE value @> '7' ORDER BY 1 DESC LIMIT 5) l ORDER BY 1))[1:3],
          'last_and_max_records_count_the_matches');

-- Batches of text, of bytes, and of both. Two neighbours may be the halves of one character.
SELECT pg_temp.append('bytes', array_fill('v'::text, ARRAY[1 + n % 6])) FROM generate_series(1, 300) n \g /dev/null
UPDATE record_batches b
   SET (keys, payloads) = (SELECT array_agg(pg_temp.pick(v)), array_agg(pg_temp.pick(v))
                             FROM generate_series(1, b.record_count),
                                  (SELECT ARRAY[NULL, '', 'k', '\x5c', '東京', '\xc3', '\xa9', '\x6100']::bytea[] AS v) s)
 WHERE b.log_id = (SELECT log_id FROM topic_definition('bytes'));
UPDATE record_batches SET keys = '{k,"\\xc3","\\xa9"}', payloads = '{"\\xc3",NULL,"\\xa9"}'
 WHERE log_id = (SELECT log_id FROM topic_definition('bytes')) AND record_count = 3 AND base_offset < 50;
SELECT is_empty(format($$SELECT * FROM %s AND (key_text, payload_text) IS DISTINCT FROM (text_of(key), text_of(payload))$$, source),
                source || ' has the results of text_of()')
  FROM unnest(ARRAY[$$records WHERE topic = 'bytes'$$, $$raw_records WHERE topic = 'bytes'$$, $$records('bytes') WHERE true$$]) source;

-- 1,000 records in ten batches, of which every hundredth has the customer c7.
SELECT pg_temp.append('large', array_agg(format('{"order": %s, "customer": "c%s", "note": "f\u00fcr Zoë"}', 5000 + n, n % 100)),
                      _keys => array_agg('東京' || n))
  FROM generate_series(0, 999) n GROUP BY n / 100 \g /dev/null
SELECT is(pg_temp.calls(f::name, 'SELECT count(*) FROM ' || q), n::bigint, format('%s calls %s() %s times', q, f, n))
  FROM (VALUES ($$records WHERE topic = 'large'$$, 'text_of', 0),
               ($$records WHERE topic = 'large'$$, 'json_of', 0),
               ($$records WHERE topic = 'large' AND key_text = 'x'$$, 'text_of', 10),
               ($$records WHERE topic = 'large' AND payload_text LIKE '%x%'$$, 'text_of', 10),
               ($$records WHERE topic = 'large' AND key_text LIKE '%999' AND payload_json ? 'order'$$, 'json_of', 1),
               ($$records WHERE topic = 'large' AND payload_json ? 'order' AND payload_json ? 'note'$$, 'json_of', 1000),
               ($$raw_records WHERE topic = 'large' AND payload_json ? 'order' AND payload_json ? 'note'$$, 'json_of', 1000),
               ($$records('large') WHERE payload_json ? 'order' AND payload_json ? 'note'$$, 'json_of', 1000),
               ($$records('large', contains => '{"customer": "c7"}')$$, 'json_of', 10),
               ($$records('large', contains => '{"order": 5123}')$$, 'json_of', 1)) c (q, f, n);

-- A role that may not read the topic learns nothing from the shortcuts.
CREATE ROLE denied_searcher IN ROLE pgcursus_reader;
SELECT add_acl_entry('topic', 'large', 'User:other', 'read') \g /dev/null
SET LOCAL ROLE denied_searcher;
SELECT throws_ok(q, '42501', NULL, left(q, 50) || ' is denied') FROM unnest(ARRAY[
  $$SELECT * FROM records('large', contains => '{"customer": "c7"}')$$,
  $$SELECT * FROM batch_records_as(caller_ticket(), 'large', 0, 0, 9, NULL, NULL, NULL, '{0}', true, '{}', '({%},{},{})')$$,
  'SELECT * FROM permitted_records', 'SELECT * FROM record_rows']) q;
SELECT is_empty($$SELECT FROM records WHERE CASE WHEN payload_text LIKE '%"order"%' THEN payload_text::int > 0 END$$,
                'a_condition_never_sees_a_forbidden_record');
RESET ROLE;
SELECT * FROM finish();
ROLLBACK;
