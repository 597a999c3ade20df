-- Values of user-defined types. A type's owner can define casts, which must not run as the schema owner.
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
SELECT no_plan();
SELECT FROM pg_temp.create_topic('t', 1) t, pg_temp.create_topic('s', 1, _event_sourcing => true) s, create_bucket('b') \g /dev/null
CREATE ROLE mallory IN ROLE pgcursus_writer;
SET ROLE mallory;
CREATE TYPE pg_temp.trap AS ENUM ('x');
CREATE FUNCTION pg_temp.current_role_as_json(pg_temp.trap) RETURNS json LANGUAGE sql AS 'SELECT to_json(current_user)';
CREATE CAST (pg_temp.trap AS json) WITH FUNCTION pg_temp.current_role_as_json;
CREATE TABLE pg_temp.traps (x pg_temp.trap PRIMARY KEY);
SET search_path = pg_catalog;
SELECT pgcursus.outbox('pg_temp.traps', 't', payload => 'x') \g /dev/null
INSERT INTO pg_temp.traps VALUES ('x');
SELECT pgcursus.publish('t', x, x), pgcursus.publish('t', x, 'mallory'),
       pgcursus.publish_now('t', x, x), pgcursus.publish_now('t', x, 'mallory'),
       pgcursus.publish_batch('t', ARRAY[x], ARRAY[x]),
       pgcursus.publish_many('t', ARRAY[x], ARRAY[x]),
       pgcursus.append_stream('s', x, 1, 'e', x), pgcursus.append_stream('s', x, 2, 'e', 'mallory'),
       pgcursus.append_stream_batch('s', x, 3, NULL, ARRAY[x]), pgcursus.save_snapshot('s', x, 1, x),
       pgcursus.kv_put('b', 'k', x)
  FROM pg_temp.traps, pgcursus.publish_batch_now('t', ARRAY[x], ARRAY[x]) \g /dev/null
RESET ROLE;
SET search_path = pgcursus_internal, pgcursus, public;
SELECT pg_temp.relay() \g /dev/null
SELECT is(array_agg(text_of(r.key) || ' ' || r.payload_text), array_fill('mallory mallory'::text, '{11}'),
          'casts_run_as_the_publishing_role')
  FROM records r;
SELECT is(text_of(s.payload), 'mallory', 'or_saves_a_snapshot') FROM read_snapshot('s', 'mallory') s;
SELECT is(text_of(e.value), 'mallory', 'or_puts') FROM kv_entries e;

SELECT FROM pg_temp.create_topic('u', 1) \g /dev/null
CREATE TABLE pg_temp.orders AS VALUES (1, 'b'), (2, 'a');
SELECT publish_batch('u', NULL, array_agg(o)) FROM pg_temp.orders o \g /dev/null
SELECT pg_temp.relay() \g /dev/null
SELECT is(array_agg(r.payload_text ORDER BY r."offset"), ARRAY['{"column1": 1, "column2": "b"}', '{"column1": 2, "column2": "a"}'],
          'rows_in_an_array_are_published_whole_and_in_their_order')
  FROM records r
 WHERE r.topic = 'u';
SELECT * FROM finish();
ROLLBACK;
