-- outbox(): each change is published once, and a transaction's records are in the order of its changes.
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
SELECT no_plan();
SET track_functions = pl;
SELECT pgcursus.create_topic('t', 1) \g /dev/null
CREATE FUNCTION public.run(_statement text) RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE _statement; RETURN 1; END';
CREATE FUNCTION public.run_trigger() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN EXECUTE TG_ARGV[0] USING NEW; RETURN NEW; END';

-- Every way to insert a row.
CREATE TABLE public.items (id int PRIMARY KEY, body text DEFAULT '');
SELECT outbox('public.items', 't', payload => 'body') \g /dev/null
COPY public.items (id) FROM STDIN;
1
2
\.
INSERT INTO public.items VALUES (2), (3) ON CONFLICT (id) DO UPDATE SET body = '';
INSERT INTO public.items VALUES (3) ON CONFLICT DO NOTHING;
MERGE INTO public.items i USING (VALUES (3), (4)) s (id) ON i.id = s.id WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (s.id);
SELECT is(pg_temp.published_records(), '1= 2= 3= 4=', 'copy_on_conflict_and_merge_publish_the_inserted_rows');
CREATE TABLE public.parent (LIKE public.items INCLUDING DEFAULTS) PARTITION BY LIST (id);
ALTER TABLE public.parent ATTACH PARTITION public.items DEFAULT;
INSERT INTO public.parent VALUES (7);
ALTER TABLE public.parent DETACH PARTITION public.items;
CREATE TABLE public.base (LIKE public.items);
ALTER TABLE public.items INHERIT public.base;
INSERT INTO public.base VALUES (8);
INSERT INTO public.items VALUES (9);
SELECT is(pg_temp.published_records(), '7= 9=', 'a_table_that_becomes_a_partition_or_a_child_publishes_its_own_rows');

-- The column id has the order of the changes, because the last trigger before a change sets it.
CREATE TABLE public.history (id serial, subject text, event text);
SELECT outbox('public.history', 't', key => 'subject', payload => 'event') \g /dev/null
CREATE FUNCTION public.renumber() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN NEW.id := nextval('history_id_seq'); RETURN NEW; END$$;
CREATE TRIGGER "~last" BEFORE INSERT ON public.history FOR EACH ROW EXECUTE FUNCTION public.renumber();
CREATE FUNCTION pg_temp.is_in_order(_statements text, _name text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _rows text;
BEGIN
  EXECUTE _statements;
  WITH taken AS (DELETE FROM public.history RETURNING *) SELECT string_agg(subject || '=' || event, ' ' ORDER BY id) INTO _rows FROM taken;
  RETURN is(pg_temp.published_records(), coalesce(_rows, 'some rows'), _name);
END
$$;
SELECT pg_temp.is_in_order(format(
         $$CREATE TRIGGER %1$I %2$s INSERT ON history FOR EACH ROW WHEN (NEW.event = 'created')
             EXECUTE FUNCTION run_trigger('INSERT INTO history (subject, event) VALUES ($1.subject, ''approved'')');
           INSERT INTO history (subject, event) VALUES ('a', 'created'), ('b', 'created');
           DROP TRIGGER %1$I ON history$$, t.name, t.timing),
         format('the_rows_of_a_trigger_keep_their_place: %s %s', t.timing, t.name))
  FROM (VALUES ('a', 'AFTER'), ('z', 'AFTER'), ('a', 'BEFORE')) t (name, timing);
SELECT pg_temp.is_in_order(
  $$WITH head AS (INSERT INTO history (subject, event) VALUES ('a', 'order') RETURNING *)
    INSERT INTO history (subject, event) SELECT 'a', 'line' WHERE EXISTS (TABLE head)$$, 'a_cte_comes_before_the_row_that_reads_it');
SELECT pg_temp.is_in_order(
  $$INSERT INTO history (subject, event) VALUES ('a', 'outer'), ('b', 'outer')
    RETURNING run('INSERT INTO history (subject, event) VALUES (''a'', ''inner'')')$$, 'the_rows_of_a_function_keep_their_place');

CREATE TRIGGER a AFTER INSERT ON public.history FOR EACH ROW
  EXECUTE FUNCTION public.run_trigger($$SELECT pgcursus.publish('t', $1.subject, 'noted'::text)$$);
INSERT INTO public.history (subject, event) VALUES ('a', 'created');
SELECT is(pg_temp.published_records(), 'a=created a=noted', 'a_record_that_a_trigger_publishes_follows_the_row');

-- Nested changes of one key.
CREATE TABLE public.counters (id int PRIMARY KEY, n int);
SELECT outbox('public.counters', 't', payload => 'n', events => '{insert,update,delete}') \g /dev/null
CREATE TRIGGER a AFTER INSERT OR UPDATE ON public.counters FOR EACH ROW
  EXECUTE FUNCTION public.run_trigger('UPDATE counters SET n = n + 1 WHERE id = $1.id AND n < 4');
INSERT INTO public.counters VALUES (1, 1);
SELECT is(pg_temp.published_records(), '1=1 1=2 1=3 1=4', 'nested_updates_are_published_in_order');
CREATE OR REPLACE TRIGGER a AFTER INSERT ON public.counters FOR EACH ROW EXECUTE FUNCTION public.run_trigger('DELETE FROM counters WHERE id = $1.id');
INSERT INTO public.counters VALUES (2, 0);
SELECT is(pg_temp.published_records(), '2=0 2-', 'a_row_that_a_trigger_deletes_at_once_is_published_first');
CREATE OR REPLACE TRIGGER a BEFORE INSERT ON public.counters FOR EACH ROW EXECUTE FUNCTION public.run_trigger('DELETE FROM counters WHERE id = $1.id');
INSERT INTO public.counters VALUES (1, 5), (1, 6);
SELECT is(pg_temp.published_records(), '1- 1=5 1- 1=6', 'a_row_that_replaces_another_follows_its_tombstone');
CREATE OR REPLACE TRIGGER a AFTER UPDATE ON public.counters FOR EACH ROW WHEN (NEW.n = 7)
  EXECUTE FUNCTION public.run_trigger($$UPDATE counters SET n = 8; SELECT pgcursus.publish_now('t', 'now', ''::text)$$);
UPDATE public.counters SET n = 7;
SELECT is(pg_temp.published_records(), '1=7 1=8', 'a_direct_append_takes_no_change_past_an_earlier_one');

-- A foreign key makes PostgreSQL evaluate the condition for UPDATE too.
CREATE TABLE public.parts (id int PRIMARY KEY, n int) PARTITION BY RANGE (id);
CREATE TABLE public.low PARTITION OF public.parts FOR VALUES FROM (0) TO (10);
CREATE TABLE public.high PARTITION OF public.parts DEFAULT;
INSERT INTO public.parts VALUES (1, 0), (2, 0);
CREATE TABLE public.uses (id int REFERENCES public.parts ON UPDATE CASCADE);
SELECT outbox('public.parts', 't', payload => 'n', events => '{insert,update,delete}') \g /dev/null
UPDATE public.parts SET id = id + 10;
SELECT is(pg_temp.published_records(), '1- 11=0 2- 12=0', 'a_row_that_moves_is_published_once');
SELECT is((SELECT count(*) FROM staged_changes), 0::bigint, 'no_change_stays_staged');

SELECT pg_stat_get_xact_function_calls('outbox_queries'::regproc) AS checks \gset
INSERT INTO public.items SELECT generate_series(100, 599);
SELECT is(pg_stat_get_xact_function_calls('outbox_queries'::regproc) - :checks, 1::bigint, 'a_statement_checks_its_outbox_once');
SELECT * FROM finish();
ROLLBACK;
