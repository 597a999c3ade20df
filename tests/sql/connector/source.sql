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
SELECT * FROM finish();
ROLLBACK;
