-- text_of() and json_of() accept exactly what PostgreSQL accepts, and never fail.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
CREATE FUNCTION pg_temp.converted(_bytes bytea) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  RETURN convert_from(_bytes, 'UTF8');
EXCEPTION WHEN data_exception THEN
  RETURN NULL;
END
$$;
-- Sequences of up to four parts: the boundaries of UTF-8, and the characters of the escape format.
CREATE TABLE public.samples AS
WITH parts (bytes) AS (SELECT decode(h, 'hex') FROM unnest('{"",00,01,30,5c,7f,80,8f,90,9f,a0,bf,c1,c2,df,e0,ed,ef,f0,f4,f5}'::text[]) h)
SELECT a.bytes || b.bytes || c.bytes || decode(d, 'hex') AS bytes FROM parts a, parts b, parts c, unnest('{"",80}'::text[]) d;
CREATE TABLE public.texts AS SELECT bytes, pg_temp.converted(bytes) AS expected FROM public.samples;
SELECT is_empty('SELECT bytes FROM public.texts WHERE text_of(bytes) IS DISTINCT FROM expected', 'text_is_utf8_without_nul');
SELECT is_empty($$SELECT bytes FROM public.texts WHERE json_of('"' || bytes || '"'::bytea) IS NOT NULL AND expected IS NULL$$,
                'json_is_text');
SELECT is(json_of(convert_to(j, 'UTF8')), NULL, left(j, 12) || ' is not jsonb')
  FROM unnest(ARRAY['', '{', '"\u0000"', '"\ud800"', '1e999999', repeat('[', 100000)]) j;
SELECT is(json_of(convert_to('{"é": "\\"}', 'UTF8')), '{"é": "\\"}', 'valid_json_is_converted');

SELECT set_config(name, CASE WHEN name ~ 'cost' THEN '0' ELSE 'on' END, true) FROM pg_settings
 WHERE name IN ('force_parallel_mode', 'debug_parallel_query', 'parallel_setup_cost', 'parallel_tuple_cost') \g /dev/null
SELECT count(*) AS wrong FROM public.texts WHERE text_of(bytes) IS DISTINCT FROM expected \gset
SELECT count(json_of(bytes)) AS valid FROM public.texts \gset
SELECT ok(:wrong = 0 AND :valid > 0, 'both_work_where_postgresql_prefers_a_parallel_plan');
SELECT is_empty($$
  SELECT caller.proname, called.proname
    FROM pg_proc caller
    JOIN pg_proc called ON caller.prosrc ~ ('\m' || called.proname || '\(') AND called.proparallel = 'u'
   WHERE caller.proparallel = 's' AND caller.pronamespace::regnamespace::text LIKE 'pgcursus%'
     AND called.proname IN ('text_of', 'json_of', 'headers_of', 'other_headers', 'unpack_headers', 'unpack_records', 'unpack_arrays')$$,
  'their_callers_are_not_parallel_safe');
SELECT * FROM finish();
ROLLBACK;
