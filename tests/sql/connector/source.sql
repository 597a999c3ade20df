-- The order of a source's records, and values that only the type json accepts.
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
\ir ../connector_helpers.sql
SELECT no_plan();
CREATE FUNCTION pg_temp.payloads(_topic text) RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.relay();
  SELECT string_agg(r.payload_text, ' ' ORDER BY r."offset") FROM records r WHERE r.topic = _topic;
$$;

SELECT throws_like(format('SELECT pg_temp.create_source(%L, %L)', 'mails', c.columns), '%requires connector config "order.column"%', c.rule)
  FROM (VALUES ('id uuid PRIMARY KEY DEFAULT gen_random_uuid()', 'a_random_key_gives_no_order'),
               ('id bigint PRIMARY KEY DEFAULT random() * 1e18', 'nor_does_a_random_number'),
               ('id serial', 'nor_a_table_without_a_primary_key'),
               ('tenant int, id serial, PRIMARY KEY (tenant, id)', 'nor_a_key_that_starts_with_another_column'),
               ('id int GENERATED ALWAYS AS IDENTITY (INCREMENT -1) PRIMARY KEY', 'nor_a_descending_sequence'),
               ('id int GENERATED ALWAYS AS IDENTITY (CACHE 20) PRIMARY KEY', 'nor_a_cached_one')) AS c (columns, rule);
SELECT lives_ok($$SELECT pg_temp.create_source('numbered', 'id int GENERATED ALWAYS AS IDENTITY, day date, PRIMARY KEY (id, day)')$$,
                'an_identity_column_gives_an_order');

SELECT pg_temp.create_source('events', 'id uuid PRIMARY KEY DEFAULT gen_random_uuid(), "Step" int',
                             '{"order.column": "Step", "payload.column": "Step", "batch.size": 6}') \g /dev/null
INSERT INTO app.events ("Step") SELECT generate_series(9, 0, -1);
SELECT pg_temp.step('events'), pg_temp.step('events') \g /dev/null
SELECT is(pg_temp.payloads('events'), '0 1 2 3 4 5 6 7 8 9', 'rows_are_published_by_their_order_column');

SELECT pg_temp.create_source('bodies', 'id serial PRIMARY KEY, body json') \g /dev/null
INSERT INTO app.bodies (body) VALUES ('1'), ('"\u0000"'), ('"\ud800"'), ('1e999999');
SELECT '{"id": 1, "body": 1} {"id":2,"body":"\u0000"} {"id":3,"body":"\ud800"} {"id":4,"body":1e999999}' AS expected \gset
SELECT pg_temp.create_topic('triggered', 1), outbox('app.bodies', 'triggered', events => '{update}') \g /dev/null
UPDATE app.bodies SET id = id;
SELECT is(pg_temp.payloads('triggered'), :'expected', 'outbox_publishes_any_json');
SELECT publish_batch('t', NULL, array_agg(b ORDER BY b.id)) FROM app.bodies b \g /dev/null
SELECT is(pg_temp.payloads('t'), :'expected', 'so_does_publish');
SELECT pg_temp.step('bodies') \g /dev/null
SELECT is(pg_temp.payloads('bodies'), :'expected', 'and_a_source');
CREATE DOMAIN app.document AS json;
SELECT is(text_of(bytes_of('"\u0000"'::app.document)) || text_of(bytes_of(ARRAY['"\u0000"'::json])), '"\u0000"["\u0000"]',
          'also_in_a_domain_or_an_array');

-- ---- previews ----
CREATE FUNCTION pg_temp.effects(_action text, _name text, _config jsonb) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(concat_ws(' ', e.kind, e.name, e.count), '; ') FROM pgcursus_internal.connector_effects(_action, _name, _config) e
$$;
SELECT pg_temp.as_app($$
  CREATE TABLE people (id serial PRIMARY KEY, name text, "E-mail" text);
  CREATE TABLE staff (desk int) INHERITS (people);
  CREATE TABLE visits (id int PRIMARY KEY, person int REFERENCES people ON DELETE CASCADE);
  CREATE TABLE notes (visit int REFERENCES visits ON DELETE SET NULL);
  INSERT INTO people (name) VALUES ('a'), ('b'), ('hidden');
  ALTER TABLE people ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
  CREATE POLICY shown ON people USING (name <> 'hidden');
  SELECT pgcursus.grant_connector_source('people')$$) \g /dev/null
\set people '{"connector.class": "pgcursus.OutboxSource", "table": "app.people", "topic": "t", "payload.column": "name"}'
SELECT is(pg_temp.effects('create', 'people', :'people'),
          'rows app.people 2; columns id, "E-mail", desk; cascade app.notes; cascade app.visits',
          'a_preview_has_the_rows_that_the_owner_sees_the_lost_columns_and_the_cascades');
SELECT jsonb_agg(e) AS shown FROM pgcursus_internal.connector_effects('create', 'people', :'people') e \gset
INSERT INTO app.people (name) VALUES ('c');
SELECT throws_ok(format('SELECT pgcursus_internal.change_connector(%L, %L, %L, %L)', 'create', 'people', :'people', :'shown'),
                 'PC001', 'effects_changed', 'a_source_is_not_created_for_more_rows_than_were_shown');
DELETE FROM app.people WHERE name = 'a';
SELECT pgcursus_internal.change_connector('create', 'people', :'people', :'shown') \g /dev/null
SELECT is(pg_temp.effects('amend', 'people', '{"key.column": "id"}'), NULL, 'a_change_that_loses_nothing_more_has_no_effects');
SELECT alike(pg_temp.effects('amend', 'people', '{"payload.column": "id"}'), '%columns name, %', 'but_one_that_loses_a_column_has');
SELECT is(pg_temp.step('people'), '2', 'a_step_moves_the_rows_that_the_preview_has_counted');
SELECT * FROM finish();
ROLLBACK;
