-- A value has one encoding as a key: in outbox(), publish(), publish_batch(), records() and erase().
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
SELECT no_plan();
SELECT pgcursus.create_topic('t', 7), set_test_database() \g /dev/null
CREATE TYPE public.mood AS ENUM ('calm');
CREATE TYPE public.pair AS (n int, at timestamptz);
CREATE DOMAIN public.code AS char(8);
CREATE DOMAIN public.blob AS bytea;
CREATE DOMAIN public.document AS jsonb;
CREATE TEMP TABLE samples (type, value) AS VALUES
  ('smallint', '-7'), ('int', '7'), ('bigint', '9007199254740993'), ('numeric(9, 2)', '1.5'), ('numeric', 'NaN'), ('real', '1e-7'),
  ('float8', '1e100'), ('float8', '0.1'), ('money', '12.5'), ('boolean', 'true'), ('text', E' "é\\\n '), ('text', '{"a":1}'),
  ('varchar(9)', 'ab '), ('char(8)', 'AB12'), ('code', 'AB12'), ('name', 'ann'), ('"char"', 'x'), ('bytea', '\x00ff'), ('blob', '\x00ff'),
  ('uuid', 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'), ('date', '2026-01-31'), ('time', '03:04'), ('timetz', '03:04+02'),
  ('timestamp', '2026-01-31 03:04'), ('timestamptz', '2026-01-31 03:04+02'), ('interval', '1 day 2 hours'), ('inet', '10.0.0.1'),
  ('cidr', '10.0.0.0/8'), ('macaddr', '08:00:2b:01:02:03'), ('bit(3)', '101'), ('oid', '7'), ('pg_lsn', '1/2'), ('tsvector', 'a b'),
  ('jsonb', '"ann"'), ('jsonb', '{"b":1,"a":[1e2]}'), ('document', '"ann"'), ('json', ' {"b":1}'), ('int[]', '{1,NULL}'),
  ('char(3)[]', '{a}'), ('int4range', '[1,3]'), ('tstzrange', '[2026-01-31,)'), ('mood', 'calm'), ('pair', '(1,2026-01-31)'), ('point', '(1,2)');

-- Inserts a row under some output settings, and then uses its key under others. Returns the keys and partitions that were
-- published, the records that records() finds, and those that erase() removes.
CREATE FUNCTION pg_temp.use_key(_type text, _value text, _is_composite boolean) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _key CONSTANT text := CASE WHEN _is_composite THEN '(s.n, s.k)' ELSE 's.k' END;
  _result text;
BEGIN
  EXECUTE format('CREATE TEMP TABLE s (k %s, n int %s)', _type, CASE WHEN _is_composite THEN ', PRIMARY KEY (n, k)' END);
  PERFORM outbox('s', 't', key => CASE WHEN NOT _is_composite THEN 'k' END);
  SET LOCAL TimeZone = 'Asia/Kolkata'; SET LOCAL IntervalStyle = iso_8601; SET LOCAL bytea_output = escape;
  EXECUTE format('INSERT INTO s VALUES (%L, 1)', _value);
  SET LOCAL TimeZone = 'America/Lima'; SET LOCAL DateStyle = 'SQL, DMY'; SET LOCAL extra_float_digits = -5;
  EXECUTE format($f$SELECT publish('t', %s, 'x') FROM s$f$, _key);
  EXECUTE CASE WHEN _is_composite OR _type LIKE '%[]' THEN format($f$SELECT publish_now('t', %s, 'x') FROM s$f$, _key)
               ELSE $f$SELECT publish_batch('t', array_agg(s.k), array_agg(s.n)) FROM s$f$ END;
  PERFORM relay_outbox();
  EXECUTE format($f$SELECT concat_ws(' ', (SELECT count(DISTINCT (r.partition, r.key)) FROM records('t') r),
                                     (SELECT count(*) FROM records('t', key => %1$s)), (SELECT e.records FROM erase('t', key => %1$s) e)) FROM s$f$, _key)
     INTO _result;
  RAISE '%', _result;
EXCEPTION WHEN raise_exception THEN
  RETURN SQLERRM;
END
$$;
SELECT is(pg_temp.use_key(s.type, s.value, false), '1 3 3', format('one_encoding: %s', s.type)) FROM samples s;
SELECT is(pg_temp.use_key(s.type, s.value, true), '1 3 3', format('one_encoding_in_a_composite_key: %s', s.type))
  FROM samples s
 WHERE s.type NOT IN ('json', 'point');

SELECT is(text_of(key_of('AB12'::char(8))), 'AB12', 'a_character_key_has_no_padding');
SELECT is(text_of(key_of((1, 'a'::text, NULL::int, 4, 5, 6, 7, 8, 9, 10))), '[1, "a", null, 4, 5, 6, 7, 8, 9, 10]', 'a_row_constructor_is_an_array');
SELECT is(key_of((1, 'a'::text)), key_of(jsonb_build_array(1, 'a')), 'a_json_array_is_the_same_key');
SELECT is((SELECT text_of(key_of(r)) FROM (SELECT 1 AS n) r), '{"n": 1}', 'a_row_with_names_is_an_object');
SELECT * FROM finish();
ROLLBACK;
