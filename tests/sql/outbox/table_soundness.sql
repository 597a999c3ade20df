-- outbox() refuses a table that it does not support, a write fails once its outbox is not sound, and the view outboxes names both.
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
SELECT no_plan();
SET search_path = public, pgcursus, pgcursus_internal;
SET client_min_messages = error;
SELECT pgcursus.create_topic('t', 1) \g /dev/null
CREATE FOREIGN DATA WRAPPER nothing;
CREATE SERVER nowhere FOREIGN DATA WRAPPER nothing;

-- Runs the statements and undoes them. Returns their error with its hint, or else the outbox's problem, or else the records.
CREATE FUNCTION pg_temp.outcome(_statements text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _hint text;
BEGIN
  EXECUTE _statements;
  RAISE '%', coalesce((SELECT min(o.problem) FROM outboxes o), pg_temp.published_records(), 'nothing');
EXCEPTION WHEN OTHERS THEN
  GET STACKED DIAGNOSTICS _hint = PG_EXCEPTION_HINT;
  RETURN concat_ws(' ', SQLERRM, nullif(_hint, ''));
END
$$;
\set all 'events => ''{insert,update,delete}'''

SELECT alike(pg_temp.outcome(format($$%s; SELECT outbox('s', 't', %s)$$, v.ddl, v.arguments)), 'cannot publish table %' || v.message, 'refused: ' || v.ddl)
  FROM (VALUES
    ('CREATE VIEW s AS SELECT 1 AS id', 'NULL', 'not an ordinary or a partitioned table Publish %'),
    ('CREATE MATERIALIZED VIEW s AS SELECT 1 AS id', 'NULL', 'not an ordinary %'),
    ('CREATE FOREIGN TABLE s (id int) SERVER nowhere', 'NULL', 'not an ordinary %'),
    ('CREATE ACCESS METHOD other TYPE TABLE HANDLER heap_tableam_handler; CREATE TABLE s (id int) USING other', 'NULL', 'not an ordinary %'),
    ('CREATE TABLE s (id int) PARTITION BY LIST (id); CREATE FOREIGN TABLE f PARTITION OF s DEFAULT SERVER nowhere', 'NULL',
     'its partition public.f is not an ordinary %'),
    ('CREATE TABLE s (id int); CREATE TABLE child () INHERITS (s)', 'NULL', 'inheritance children%Use declarative partitioning%'),
    ('CREATE TABLE s (id int) PARTITION BY LIST (id)', $$events => '{update}'$$, 'moves a row%Add insert to the events.'),
    ('CREATE UNLOGGED TABLE s (id int PRIMARY KEY)', :'all', 'unlogged%SET LOGGED%'),
    ('CREATE TABLE s (id int UNIQUE)', :'all', 'no primary key Use a primary key %'),
    ('CREATE TABLE s (id int PRIMARY KEY DEFERRABLE)', :'all', 'unique index covers exactly (id)%not DEFERRABLE%'),
    ('CREATE TABLE s (id int PRIMARY KEY, k int)', 'key => ''k'', ' || :'all', 'exactly (k)%'),
    ('CREATE TABLE s (k int UNIQUE DEFERRABLE)', 'key => ''k'', ' || :'all', 'exactly (k)%'),
    ('CREATE TABLE s (id int, k int, UNIQUE (k, id))', 'key => ''k'', ' || :'all', 'exactly (k)%'),
    ('CREATE TABLE s (id int, k int, UNIQUE (id) INCLUDE (k))', 'key => ''k'', ' || :'all', 'exactly (k)%'),
    ('CREATE TABLE s (k int); CREATE UNIQUE INDEX ON s (k) WHERE k > 0', 'key => ''k'', ' || :'all', 'exactly (k)%'),
    ('CREATE TABLE s (k int); CREATE UNIQUE INDEX ON s (abs(k))', 'key => ''k'', ' || :'all', 'exactly (k)%'),
    ('CREATE TABLE s (k int) PARTITION BY LIST (k); CREATE TABLE p PARTITION OF s DEFAULT; CREATE UNIQUE INDEX ON ONLY s (k)',
     'key => ''k'', ' || :'all', 'exactly (k)%')) v (ddl, arguments, message);

-- Migrations.
CREATE TABLE s (spare int, id int PRIMARY KEY, code text UNIQUE, body text, note varchar(5));
CREATE FUNCTION pg_temp.after(_arguments text, _migration text, _write text DEFAULT NULL) RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.outcome(format($f$SELECT outbox('s', 't', %s); %s; %s$f$, _arguments, _migration,
                                coalesce(_write, $f$INSERT INTO s VALUES (0, 1, 'c', 'b')$f$)))
$$;
SELECT is(pg_temp.after(v.arguments || :'all', v.migration), v.records, 'needs no action: ' || v.migration)
  FROM (VALUES
    ('payload => ''body'', ', 'ALTER TABLE s ADD more int, ALTER note TYPE text; ALTER TABLE s RENAME note TO remark', '1=b'),
    ('payload => ''body'', ', 'ALTER TABLE s RENAME body TO content', '1=b'),
    ('payload => ''body'', ', 'ALTER TABLE s ALTER id TYPE bigint; ALTER TABLE s RENAME id TO number', '1=b'),
    ('payload => ''body'', ', 'ALTER TABLE s DROP CONSTRAINT s_pkey, ADD PRIMARY KEY (id) INCLUDE (note)', '1=b'),
    ('payload => ''body'', ', 'CREATE TABLE child () INHERITS (s); DROP TABLE child', '1=b'),
    ('key => ''code'', payload => ''body'', ', 'ALTER TABLE s DROP CONSTRAINT s_pkey', 'c=b'),
    ('columns => ''{body}'', ', 'ALTER TABLE s RENAME body TO content; ALTER TABLE s DROP note', '1={"content": "b"}')) v (arguments, migration, records);
\set swap 'ALTER TABLE s ADD fresh %2$s; ALTER TABLE s RENAME %1$s TO former; ALTER TABLE s RENAME fresh TO %1$s'
SELECT alike(pg_temp.after(v.arguments, v.migration, w.write), w.message || v.message, w.name || v.migration)
  FROM (VALUES
    ('payload => ''body''', format(:'swap', 'body', 'text'), 'column "body" was replaced%Call pgcursus.outbox()%'),
    ('key => ''code''', format(:'swap', 'code', 'text'), 'column "code" was replaced%'),
    ('columns => ''{id,body}''', format(:'swap', 'body', 'text'), 'column "body" was replaced%'),
    ('key => ''code'', payload => ''body''', 'ALTER TABLE s RENAME code TO x; ALTER TABLE s RENAME body TO code; ALTER TABLE s RENAME x TO body',
     'column "body" was replaced%'),
    ('headers => ''note''', 'ALTER TABLE s DROP note CASCADE', 'one of the columns that it names (note) was dropped%'),
    ('columns => ''{id,note}''', 'ALTER TABLE s DROP note CASCADE, ADD note text', 'one of the columns that it names (id, note) was dropped%'),
    ('NULL', 'ALTER TABLE s DROP CONSTRAINT s_pkey', 'its primary key was dropped%'),
    ('NULL', 'ALTER TABLE s DROP CONSTRAINT s_pkey, ADD PRIMARY KEY (spare)', 'its primary key was changed%'),
    ('NULL', 'ALTER TABLE s DROP CONSTRAINT s_pkey, ADD PRIMARY KEY (id, spare)', 'its primary key was changed%'),
    ('NULL', 'ALTER TABLE s ALTER id TYPE numeric(9, 2)', 'its primary key was changed%'),
    ('NULL', format(:'swap', 'id', 'int DEFAULT 5'), 'its primary key was changed%'),
    ('NULL', format(:'swap', 'id', 'int DEFAULT 5') || '; ALTER TABLE s DROP CONSTRAINT s_pkey, ADD PRIMARY KEY (id)', 'its primary key was changed%'),
    (:'all', 'ALTER TABLE s DROP CONSTRAINT s_pkey, ADD PRIMARY KEY (id) DEFERRABLE', 'deletes need a unique key%'),
    ('key => ''code'', ' || :'all', 'ALTER TABLE s DROP CONSTRAINT s_code_key', 'deletes need a unique key%'),
    (:'all', 'ALTER TABLE s SET UNLOGGED', 'it is unlogged%'),
    ('NULL', 'CREATE TABLE child () INHERITS (s)', 'it has inheritance children%')) v (arguments, migration, message),
       (VALUES (NULL, 'cannot publish table public.s to topic "t" because ', 'the write fails: '),
               ('', 'Writes fail because ', 'the view names it: ')) w (write, message, name);
SELECT alike(pg_temp.after(:'all', $$INSERT INTO s (id) VALUES (1); ALTER TABLE s DROP CONSTRAINT s_pkey$$, w), '%primary key was dropped%',
             'every kind of write fails: ' || w)
  FROM unnest(ARRAY['UPDATE s SET id = 2', 'DELETE FROM s', 'TRUNCATE s']) w;
SELECT is(pg_temp.after('NULL', $$ALTER TABLE s DROP CONSTRAINT s_pkey, ADD PRIMARY KEY (code); SELECT outbox('s', 't', payload => 'body')$$),
          'c=b', 'calling_outbox_again_accepts_the_change');
SELECT alike(pg_temp.after('payload => ''body''', m), 'cannot % column%', 'PostgreSQL refuses: ' || m)
  FROM unnest(ARRAY['ALTER TABLE s DROP body', 'ALTER TABLE s ALTER body TYPE varchar']) m;

-- What no trigger can catch.
\set trigger pgcursus_outbox_e358efa4_
SELECT alike(pg_temp.after(:'all', v.migration, ''), 'Changes can be missed because ' || v.message, 'the view names it: ' || left(v.migration, 40))
  FROM (VALUES
    ('ALTER TABLE s DISABLE TRIGGER USER', 'trigger % on public.s is disabled. Enable its triggers%'),
    (format('ALTER TABLE s ENABLE REPLICA TRIGGER %sinsert', :'trigger'), 'trigger %insert on public.s is disabled%'),
    (format('DROP TRIGGER %supdate ON s', :'trigger'), 'public.s has no trigger for UPDATE. Call %'),
    ($$CREATE TABLE shadow (LIKE s INCLUDING ALL);
              DO 'DECLARE _sql text; BEGIN
                    FOR _sql IN SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE tgrelid = ''s''::regclass LOOP
                      EXECUTE replace(_sql, ''ON public.s '', ''ON shadow ''); END LOOP; END'$$, 'trigger % on public.shadow was copied from public.s%')
  ) v (migration, message);
SELECT alike(pg_temp.after('NULL', $$CREATE ROLE nobody; ALTER TABLE s OWNER TO nobody$$, ''), 'Writes fail because %owner may not publish%',
             'the_view_names_an_owner_without_rights');
SELECT is(pg_temp.after('payload => ''body''', format($$ALTER TABLE s ENABLE ALWAYS TRIGGER %sinsert; SELECT outbox('s', 't', payload => 'body');
                                                        SET LOCAL session_replication_role = replica$$, :'trigger')),
          '1=b', 'calling_outbox_again_keeps_triggers_that_always_fire');
CREATE TABLE visits (id int PRIMARY KEY) PARTITION BY RANGE (id);
SELECT outbox('visits', 't', :all) \g /dev/null
SELECT is((SELECT count(*) FROM check_installation(1) c WHERE c."check" = 'outbox_unsound'), 0::bigint, 'doctor_accepts_a_sound_outbox');
CREATE TABLE later PARTITION OF visits DEFAULT;
SELECT alike((SELECT c.message FROM check_installation(1) c WHERE c."check" = 'outbox_unsound'), '%public.visits%public.later has no trigger for TRUNCATE%',
             'doctor_names_a_partition_without_the_trigger_for_truncate');
SELECT throws_like($$SELECT outbox('later', 't')$$, 'partition public.later is published by the outbox of table public.visits',
                   'a_partition_cannot_replace_the_outbox_of_its_table');
INSERT INTO visits VALUES (1);
TRUNCATE visits;
SELECT is(pg_temp.published_records(), '1={"id": 1} 1-', 'truncating_the_table_covers_that_partition');
SELECT outbox('visits', 't', :all) \g /dev/null
INSERT INTO visits VALUES (2);
TRUNCATE visits;
SELECT is(pg_temp.published_records(), '2={"id": 2} 2-', 'a_partition_with_the_trigger_is_covered_once');
SELECT results_eq('SELECT source, topic, events, key, problem FROM outboxes',
                  $$VALUES ('visits'::regclass, 't', '{delete,insert,update}'::text[], '{id}'::text[], NULL::text)$$, 'the_view_lists_a_sound_outbox');
SELECT * FROM finish();
ROLLBACK;
