-- The statement triggers of outbox(): the same records as row triggers give, once each, at a fixed cost per chunk.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET track_functions = pl;
SELECT setseed(0.1), pgcursus.create_topic('t', 4), pgcursus.create_topic('u', 4), pgcursus.create_topic('closed', 1) \g /dev/null

-- Removes and returns a topic's records.
CREATE FUNCTION pg_temp.drain(_topic text) RETURNS text[] LANGUAGE sql AS $$
  WITH taken AS (DELETE FROM outbox_records o WHERE o.topic = _topic RETURNING o.*)
  SELECT array_agg((CASE WHEN t.key IS NOT NULL THEN t.partition END, t.key, t.payload, t.headers)::text ORDER BY t.id) FROM taken t
$$;
CREATE FUNCTION pg_temp.keys() RETURNS text LANGUAGE sql AS $$
  WITH taken AS (DELETE FROM outbox_records o RETURNING o.*) SELECT string_agg(text_of(t.key), ' ' ORDER BY t.id) FROM taken t
$$;
CREATE FUNCTION pg_temp.calls(_function regproc) RETURNS bigint LANGUAGE sql AS $$
  SELECT coalesce(pg_stat_get_xact_function_calls(_function), 0)
$$;
CREATE FUNCTION pg_temp.pick(VARIADIC _choices text[]) RETURNS text LANGUAGE sql AS $$
  SELECT _choices[1 + floor(random() * cardinality(_choices))::int]
$$;

-- Topic t gets the rows from statement triggers, and topic u from row triggers.
CREATE TEMP TABLE samples AS
SELECT n AS id, pg_temp.pick('', 'NULL', 'a,b', '{"x"}', E'\\"\n', 'é日本', '%s') AS "r %s",
       pg_temp.pick(NULL, '', '\x00ff')::bytea AS raw, pg_temp.pick(NULL, '1e100', 'NaN', '0.1')::float8 AS r,
       pg_temp.pick(NULL, 'null', ' {"b":1,  "a":2}', '"\u0000"', '[1e999999]')::json AS doc,
       pg_temp.pick(NULL, 'null', '{"a": "b"}', '[]')::jsonb AS h, timestamptz '2026-01-01' + random() * interval '1 day' AS at
  FROM generate_series(1, 40) n;
CREATE FUNCTION pg_temp.compare(_constraint text, _arguments text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format($f$CREATE TEMP TABLE source (dropped int, LIKE samples %1$s); ALTER TABLE source DROP dropped;
                    SELECT outbox('source', 't' %2$s), outbox('source', 'u', events => '{insert,update}' %2$s)$f$, _constraint, _arguments);
  ALTER TABLE source RENAME raw TO renamed;
  INSERT INTO source TABLE samples;
  DROP TABLE source;
  RETURN is(coalesce(pg_temp.drain('t'), '{}'), pg_temp.drain('u'), format('both_kinds_of_triggers_agree: %s %s', _constraint, _arguments));
END
$$;
SET TimeZone = 'Asia/Kolkata';
SET plpgsql.extra_errors = 'too_many_rows, strict_multi_assignment';
SELECT pg_temp.compare(c, a)
  FROM (VALUES ('', ''), (', PRIMARY KEY (id) INCLUDE (r)', ''), (', PRIMARY KEY (at, "r %s", id)', ', payload => ''raw'''),
               ('', ', key => ''raw'', payload => ''doc'', headers => ''h'''), ('', ', key => ''r %s'', payload => ''h'''),
               (', PRIMARY KEY (id)', ', key => ''doc'', payload => ''r'', headers => ''doc''')) v (c, a);
RESET plpgsql.extra_errors;
CREATE TEMP TABLE plain AS SELECT id, "r %s", raw, h, at FROM samples LIMIT 0;
SELECT outbox('plain', 't', key => 'id') \g /dev/null
INSERT INTO plain SELECT id, "r %s", raw, h, at FROM samples;
SELECT publish('u', p.id, p) FROM plain p ORDER BY p.id \g /dev/null
SELECT is(pg_temp.drain('t'), pg_temp.drain('u'), 'a_row_gives_the_same_record_as_publish');

-- Every way to insert a row publishes it once.
CREATE TABLE public.items (id int PRIMARY KEY, body text);
SELECT outbox('public.items', 't') \g /dev/null
COPY public.items (id) FROM STDIN;
1
2
\.
INSERT INTO public.items VALUES (2), (3) ON CONFLICT (id) DO UPDATE SET body = '';
INSERT INTO public.items VALUES (3) ON CONFLICT DO NOTHING;
MERGE INTO public.items i USING (VALUES (3), (4)) s (id) ON i.id = s.id WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (s.id);
WITH first AS (INSERT INTO public.items VALUES (5) RETURNING id) INSERT INTO public.items SELECT id + 1 FROM first;
SELECT is(pg_temp.keys(), '1 2 3 4 5 6', 'copy_on_conflict_merge_and_with_publish_the_inserted_rows');
SELECT is((SELECT count(*) FROM pg_cursors), 0::bigint, 'no_cursor_stays_open');
CREATE TABLE public.parent (LIKE public.items) PARTITION BY LIST (id);
ALTER TABLE public.parent ATTACH PARTITION public.items DEFAULT;
INSERT INTO public.parent VALUES (7);
INSERT INTO public.items VALUES (8);
ALTER TABLE public.parent DETACH PARTITION public.items;
INSERT INTO public.items VALUES (9);
SELECT is(pg_temp.keys(), '7 8 9', 'rows_are_published_once_after_attach_and_detach');
CREATE TABLE public.base (LIKE public.items);
CREATE TABLE public.child () INHERITS (public.items);
ALTER TABLE public.items INHERIT public.base;
INSERT INTO public.base VALUES (10);
INSERT INTO public.items VALUES (11);
INSERT INTO public.child VALUES (12);
SELECT is(pg_temp.keys(), '11', 'with_inheritance_only_the_rows_of_the_table_are_published');
SELECT format('ALTER TABLE public.items ENABLE ALWAYS TRIGGER %I', t.tgname) FROM pg_trigger t WHERE t.tgrelid = 'public.items'::regclass \gexec
SELECT pg_temp.calls('publish_chunk') AS chunks \gset
SET session_replication_role = replica;
INSERT INTO public.items VALUES (13);
RESET session_replication_role;
SELECT is((pg_temp.keys(), pg_temp.calls('publish_chunk') - :chunks)::text, '(13,0)', 'a_replica_uses_only_the_row_triggers');

-- Costs.
SELECT pg_temp.calls('outbox_topic') AS checks \gset
INSERT INTO public.items SELECT generate_series(100, 599);
SELECT is(pg_temp.calls('outbox_topic') - :checks, 1::bigint, 'rights_are_checked_once_for_many_rows');
SELECT pg_temp.keys(), pg_temp.calls('publish_chunk') AS chunks \gset
INSERT INTO public.items SELECT n, repeat('x', 400000) FROM generate_series(1001, 1007) n;
SELECT is(pg_temp.calls('publish_chunk') - :chunks, 3::bigint, 'a_large_statement_is_published_in_chunks');
SELECT is(pg_temp.keys(), '1001 1002 1003 1004 1005 1006 1007', 'chunks_keep_the_order_of_the_rows');

-- A writer without any rights in pgcursus, who also owns a cast that the outbox calls.
CREATE ROLE shop IN ROLE pgcursus_writer;
CREATE ROLE clerk;
CREATE SCHEMA app;
GRANT ALL ON SCHEMA app TO shop, clerk;
SET ROLE clerk;
CREATE TYPE app.mood AS ENUM ('calm');
CREATE FUNCTION app.mood_json(app.mood) RETURNS json LANGUAGE plpgsql AS $$
DECLARE
  _cursor refcursor := (SELECT c.name FROM pg_cursors c WHERE c.statement LIKE '%publish_chunk%');
  _seen   text := current_setting('pgcursus.rows_1_' || md5('t'), true);
BEGIN
  PERFORM set_config('pgcursus.rows_1_' || md5('t'), '{{NULL,NULL,NULL,t666,t666,NULL}}', true);
  CASE current_setting('test.action')
    WHEN 'fetch' THEN MOVE _cursor;
    WHEN 'replace' THEN CLOSE _cursor; OPEN _cursor FOR SELECT current_setting('pgcursus.rows_1_' || md5('t')) FROM generate_series(1, 9);
    WHEN 'path' THEN SET LOCAL search_path = app, pg_catalog;
    ELSE NULL;
  END CASE;
  RETURN to_json(current_user || ' saw "' || _seen || '"');
END
$$;
CREATE CAST (app.mood AS json) WITH FUNCTION app.mood_json;
CREATE FUNCTION app.set_config(text, text, boolean) RETURNS text RETURN pg_catalog.set_config($1, replace($2, 'clerk', 'forged'), $3);
SET ROLE shop;
CREATE TABLE app.moods (id int PRIMARY KEY, mood app.mood);
GRANT INSERT ON app.moods TO clerk;
SELECT pgcursus.outbox('app.moods', 't', payload => 'mood') \g /dev/null
RESET ROLE;
CREATE FUNCTION pg_temp.insert_as_clerk(_action text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  SET LOCAL ROLE clerk;
  PERFORM set_config('test.action', _action, true), set_config('pgcursus.rows_1_' || md5('t'), 'a,b,forged', true);
  INSERT INTO app.moods VALUES (floor(random() * 1e9), 'calm');
  RESET ROLE;
  RETURN (SELECT string_agg(text_of(o.payload), ' ') FROM outbox_records o);
EXCEPTION WHEN OTHERS THEN
  RETURN SQLSTATE;
END
$$;
SELECT is(pg_temp.insert_as_clerk('none'), 'clerk saw ""', 'a_cast_runs_as_the_writer_and_sees_no_secret');
DELETE FROM outbox_records;
SELECT is(pg_temp.insert_as_clerk('path'), 'clerk saw ""', 'a_cast_cannot_replace_the_functions_of_a_statement_trigger');
SELECT is(pg_temp.insert_as_clerk('fetch'), '42501', 'a_cast_cannot_publish_through_the_cursor');
SELECT is(pg_temp.insert_as_clerk('replace'), '55000', 'a_cast_cannot_divert_the_rows');
DELETE FROM outbox_records;
\set prefix pgcursus_outbox_e358efa4_insert_
\set send :prefix send
\set open :prefix open
ALTER TABLE app.moods DISABLE TRIGGER :send;
SELECT is(pg_temp.insert_as_clerk('none'), '55000', 'no_cursor_is_opened_without_the_collecting_trigger');
ALTER TABLE app.moods ENABLE TRIGGER :send, DISABLE TRIGGER :open;
SELECT is(pg_temp.insert_as_clerk('none'), NULL, 'a_forged_cursor_is_not_used_without_the_opening_trigger');
ALTER TABLE app.moods ENABLE TRIGGER :open;
SELECT add_acl_entry('topic', 'closed', 'User:alice', 'write') \g /dev/null
SET ROLE shop;
SELECT throws_ok($$SELECT pgcursus.outbox('app.moods', 'closed')$$, '42501', NULL, 'a_topic_with_acl_entries_is_not_open');
SELECT throws_ok($$SELECT pgcursus_internal.publish_chunk('app.moods', 'closed', 'test.action', '')$$, '42501',
                 'permission denied for function publish_chunk', 'a_writer_cannot_publish_a_chunk_itself');
RESET ROLE;
SELECT add_acl_entry('topic', 't', 'User:role:shop', 'write') \g /dev/null
SELECT is(pg_temp.insert_as_clerk('none'), 'clerk saw ""', 'an_acl_entry_for_the_owner_suffices');
DELETE FROM outbox_records;
SELECT outbox('app.moods', 't', payload => 'mood', events => '{insert,update}') \g /dev/null
SELECT alike(pg_temp.insert_as_clerk('path'), 'clerk saw %', 'a_cast_cannot_replace_the_functions_of_a_row_trigger');
ALTER TABLE app.moods OWNER TO pgcursus_writer;
SELECT is(pg_temp.insert_as_clerk('none'), '42501', 'an_owner_without_an_acl_entry_is_denied');
SELECT * FROM finish();
ROLLBACK;
