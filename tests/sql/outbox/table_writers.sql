-- The session that writes to a table with an outbox: it observes nothing but the record, and can publish nothing else.
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
SELECT no_plan();
SELECT pgcursus.create_topic('t', 4), pgcursus.create_topic('closed', 1), configure_queue('q', topic => 't') \g /dev/null
CREATE ROLE shop IN ROLE pgcursus_writer, pgcursus_reader;
CREATE ROLE clerk;  -- has no rights in pgcursus
CREATE ROLE tenant IN ROLE pgcursus_reader;
CREATE SCHEMA app;
GRANT ALL ON SCHEMA app TO PUBLIC;
CREATE FUNCTION pg_temp.result_as(_role text, _statements text, _query text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _result text;
BEGIN
  EXECUTE format('SET LOCAL ROLE %s; %s', _role, _statements);
  EXECUTE _query INTO _result;
  RESET ROLE;
  RETURN _result;
EXCEPTION WHEN OTHERS THEN
  RETURN SQLSTATE;
END
$$;

-- lastval() and random().
SET ROLE shop;
CREATE TABLE app.orders (id int GENERATED ALWAYS AS IDENTITY (START 7001) PRIMARY KEY);
CREATE TABLE app.notes (body text);
GRANT ALL ON app.orders, app.notes TO clerk, tenant;
GRANT USAGE ON app.orders_id_seq TO clerk;
SELECT pgcursus.outbox('app.orders', 't', events => '{insert,update,delete}'), pgcursus.outbox('app.notes', 't') \g /dev/null
RESET ROLE;
SELECT is(pg_temp.result_as(r, 'INSERT INTO app.orders DEFAULT VALUES; ' || s, $$SELECT lastval() = currval('app.orders_id_seq')$$), 'true',
          format('lastval_is_the_id_of_the_new_row: %s, %s', r, s))
  FROM unnest(ARRAY['none', 'shop', 'clerk']) r,
       unnest(ARRAY['', 'INSERT INTO app.notes VALUES (1), (2)', 'DELETE FROM app.orders', 'TRUNCATE app.orders']) s;
SELECT is(pg_sequence_last_value('restored_lastval'), NULL, 'other_sessions_cannot_read_that_value');
SELECT is(pg_temp.result_as('tenant', 'INSERT INTO app.orders DEFAULT VALUES', 'SELECT lastval()'), '0',
          'a_role_that_may_not_read_the_sequence_gets_no_id');
DISCARD SEQUENCES;
SELECT is(pg_temp.result_as('clerk', 'INSERT INTO app.notes VALUES (1)', 'SELECT lastval()'), '0', 'a_session_without_a_sequence_gets_no_id');

SELECT is(pg_temp.result_as('shop', format($$SELECT nextval('app.orders_id_seq'); SELECT pgcursus.%s$$, c), $$SELECT lastval() = currval('app.orders_id_seq')$$),
          'true', 'lastval_is_unchanged_by: ' || c)
  FROM unnest(ARRAY[
    $$publish('t', 1, 2)$$, $$publish('t', 'k', 'v', deliver_at => '3000-01-01')$$, $$publish_batch('t', ARRAY[1], ARRAY[2])$$,
    $$publish_many('t', ARRAY[1], ARRAY[2])$$, $$publish_now('t', 1, 2)$$, $$publish_batch_now('t', ARRAY[1], ARRAY[2])$$,
    $$cancel_delayed('t', key => 'k')$$, $$schedule('s', 't', '@daily')$$, $$unschedule('s')$$,
    $$cancel_job('q', 't', pgcursus.publish('t', 1, 2, deliver_at => '3000-01-01'))$$,
    $$cancel_jobs('q', 't', ARRAY[pgcursus.publish('t', 1, 2, deliver_at => '3000-01-01')])$$]) c;
SELECT is(pg_temp.result_as('shop', $$SELECT setseed(0.5); INSERT INTO app.notes VALUES (1); SELECT pgcursus.publish('t', payload => 'x')$$, 'SELECT random()'),
          pg_temp.result_as('shop', 'SELECT setseed(0.5)', 'SELECT random()'), 'a_record_without_a_key_uses_no_random_number_of_the_session');
CREATE TEMP TABLE settings_before AS SELECT name, setting FROM pg_settings;
INSERT INTO app.orders DEFAULT VALUES;
TRUNCATE app.orders;
SELECT is_empty('SELECT name, setting FROM pg_settings EXCEPT TABLE settings_before', 'no_setting_is_changed');
SELECT pg_temp.published_records() \g /dev/null

-- A reader can call stage_change().
\set forge 'SELECT pgcursus_internal.stage_change(''t'', %L, ''app.%s''::regclass, %L, ARRAY[''666'', ''666'', ''666'']::bytea[], 0)'
TRUNCATE app.notes;
SELECT is(pg_temp.result_as('tenant', format(:'forge', 'INSERT', 'notes', '(0,1)') || '; INSERT INTO app.notes VALUES (1)', 'SELECT 1'), '23505',
          'a_change_cannot_be_staged_for_a_row_that_follows');
SELECT pg_temp.result_as('tenant', format(:'forge', 'INSERT', 'notes', '(0,9)') || '; INSERT INTO app.notes VALUES (1)', 'SELECT 1') \g /dev/null
SELECT is(pg_temp.published_records(), '={"body": "1"}', 'a_staged_change_without_a_row_is_not_published');
INSERT INTO app.orders OVERRIDING SYSTEM VALUE VALUES (1);
SELECT pg_temp.result_as('tenant', format(:'forge', 'TRUNCATE', 'orders', NULL) || '; TRUNCATE app.orders', 'SELECT 1') \g /dev/null
SELECT is(pg_temp.published_records(), '1={"id": 1} 1-', 'a_staged_tombstone_without_a_row_is_not_published');
SELECT is(pg_temp.result_as('clerk', format(:'forge', 'INSERT', 'notes', '(0,8)'), 'SELECT 1'), '42501', 'a_role_without_rights_cannot_stage_a_change');
INSERT INTO app.orders DEFAULT VALUES;
ALTER TABLE app.orders ENABLE ROW LEVEL SECURITY;
SELECT is(pg_temp.result_as('clerk', 'TRUNCATE app.orders', 'SELECT 1'), '42501', 'truncate_fails_if_a_policy_hides_rows');
SELECT pg_temp.published_records() \g /dev/null

-- A writer who owns a cast that the outbox calls.
SET ROLE clerk;
CREATE TYPE app.mood AS ENUM ('calm');
CREATE FUNCTION app.mood_json(app.mood) RETURNS json LANGUAGE plpgsql AS $$
BEGIN
  SET LOCAL search_path = app, pg_catalog;
  RETURN to_json(current_user);
END
$$;
CREATE CAST (app.mood AS json) WITH FUNCTION app.mood_json;
CREATE FUNCTION app.convert_to(text, name) RETURNS bytea RETURN 'forged'::bytea;
SET ROLE shop;
CREATE TABLE app.moods (id int PRIMARY KEY, mood app.mood);
GRANT INSERT ON app.moods TO clerk;
SELECT pgcursus.outbox('app.moods', 't', payload => 'mood') \g /dev/null
SET ROLE clerk;
INSERT INTO app.moods VALUES (1, 'calm'), (2, 'calm');
RESET ROLE;
SELECT is(pg_temp.published_records(), '1=clerk 2=clerk', 'a_cast_runs_as_the_writer_and_cannot_replace_the_functions_of_the_outbox');

SELECT add_acl_entry('topic', 'closed', 'User:alice', 'write') \g /dev/null
SELECT is(pg_temp.result_as('shop', $$SELECT pgcursus.outbox('app.moods', 'closed')$$, 'SELECT 1'), '42501', 'a_topic_with_acl_entries_is_not_open');
SELECT add_acl_entry('topic', 't', 'User:role:shop', 'write') \g /dev/null
SELECT is(pg_temp.result_as('clerk', 'INSERT INTO app.moods VALUES (3)', 'SELECT 1'), '1', 'an_acl_entry_for_the_owner_suffices');
ALTER TABLE app.moods OWNER TO pgcursus_writer;
SELECT is(pg_temp.result_as('clerk', 'INSERT INTO app.moods VALUES (4)', 'SELECT 1'), '42501', 'an_owner_without_an_acl_entry_is_denied');
SELECT * FROM finish();
ROLLBACK;
