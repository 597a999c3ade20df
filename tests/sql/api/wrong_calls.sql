-- The errors of natural but wrong calls, and the valid calls that further overloads could make ambiguous.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pgcursus.create_topic(t, 1), publish_now(t, 'k', 'v') FROM unnest('{a,b}'::text[]) t \g /dev/null
CREATE ROLE test_app IN ROLE pgcursus_reader, pgcursus_writer;
GRANT USAGE ON SCHEMA public TO test_app;

CREATE FUNCTION pg_temp.hint_of(_statement text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _hint text;
BEGIN
  EXECUTE _statement;
  RETURN 'no error';
EXCEPTION WHEN invalid_parameter_value OR feature_not_supported THEN
  GET STACKED DIAGNOSTICS _hint = PG_EXCEPTION_HINT;
  RETURN _hint;
END
$$;
SELECT alike(pg_temp.hint_of(format(s, v)), 'Add a record with pgcursus.publish(). Delete records with pgcursus.erase()%',
             format(s, v))
  FROM unnest('{records,raw_records}'::text[]) v,
       unnest(ARRAY['INSERT INTO %s (topic) VALUES (''a'')', 'UPDATE %s SET payload = NULL', 'DELETE FROM %s']) s;
SET LOCAL session_replication_role = replica;
SELECT throws_ok($$INSERT INTO records (topic) VALUES ('a')$$, '55000', NULL, 'a_bulk_load_does_not_lose_records_silently');
RESET session_replication_role;
SET LOCAL ROLE test_app;
SELECT alike(pg_temp.hint_of($$INSERT INTO records (topic) VALUES ('a')$$), 'Add a record with pgcursus.publish().%',
             'an_application_gets_that_advice_too');

SELECT alike(pg_temp.hint_of(format($$SELECT %s('a', '{"a": 1}'%s)$$, f, c)), format('Write %s(''a'', payload => ...)%%', f),
             format('%s of a value%s without a name', f, c))
  FROM unnest('{publish,publish_now}'::text[]) f, unnest('{"",::text,::varchar,::json,::jsonb}'::text[]) c;
SELECT alike(pg_temp.hint_of(format('SELECT %s%L)', c.call, r.receipts)), '%Write VARIADIC before an array%',
             c.call || ') with an untyped array')
  FROM (SELECT array_agg(receipt) FROM take('q', 'a')) r (receipts),
       (VALUES ('acknowledge('), ('release('), ('reject('), ($$extend('1 min', $$)) c (call);
SELECT count(*) FROM consume('svc', 'a') \g /dev/null
SELECT is(pg_temp.hint_of($$SELECT consume('svc', 'b')$$), 'Use a separate group for each topic, such as "svc-b".',
          'consume_of_a_second_topic');

-- Many drivers leave the types of parameters to the server, and then encode their values for those types.
CREATE FUNCTION pg_temp.parameter_types(_call text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _types text;
BEGIN
  EXECUTE 'PREPARE probe AS SELECT ' || _call;
  SELECT s.parameter_types INTO _types FROM pg_prepared_statements s WHERE s.name = 'probe';
  DEALLOCATE probe;
  RETURN _types;
END
$$;
SELECT is(pg_temp.parameter_types(c.call), c.types, c.call)
  FROM (VALUES ('publish($1, payload => $2)', '{text,text}'),
               ('publish(topic => $1, payload => $2::jsonb)', '{text,jsonb}'),
               ('publish($1, $2, $3)', '{text,text,text}'),
               ('publish_now($1, payload => $2)', '{text,text}'),
               ('acknowledge($1)', '{text}'),
               ('acknowledge(VARIADIC $1)', '{text[]}'),
               ('release(VARIADIC $1)', '{text[]}'),
               ('reject(VARIADIC $1)', '{text[]}'),
               ('extend($1, VARIADIC $2)', '{interval,text[]}'),
               ('take($1, $2, $3, $4)', '{text,text,integer,interval}'),
               ('take($1, $2, lease => $3)', '{text,text,interval}')) c (call, types);
SELECT * FROM finish();
ROLLBACK;
