-- No argument of a public function reaches an internal constraint or index. Each function is called with valid arguments,
-- and then with one of them replaced by each extreme value of its type. Every call is rolled back.
-- pytest: gate
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

CREATE TABLE public.source (id int PRIMARY KEY);
CREATE FUNCTION public.sink(log_record[]) RETURNS void LANGUAGE sql AS '';
CREATE FUNCTION public.handle(log_record) RETURNS void LANGUAGE sql AS '';
\set connector '{"connector.class": "pgcursus.FunctionSink", "topics": "t", "function": "public.sink"}'
\o /dev/null
SELECT set_test_database(), pgcursus.create_topic('t', 1, '{"event_sourcing": true}'), create_bucket('b'), create_object_store('s');
SELECT pgcursus.create_topic('plain', 1), grant_connector_sink('sink'), create_connector('n', :'connector'), object_put('s', 'n', 'v');
SELECT configure_queue('g', topic => 't', lease => '1 hour', history => '1 day'), publish_now('t', 'k', 'v');
SELECT schedule('n', 't', '@daily'), set_user('old', '{}', pg_temp.credential(256, 1), NULL), add_acl_entry('topic', 'other', 'User:a', 'read');
\o

SELECT receipt FROM take('g', 't') \gset

-- The valid value of an argument, by its name or by FUNCTION.NAME. Other arguments keep their defaults.
CREATE TEMP TABLE valid_values (name, value) AS VALUES
  ('topic', 't'), ('create_topic.topic', 'new'), ('partition', '0'), ('key', 'k'), ('keys', '{k}'), ('payload', 'v'),
  ('payloads', '{v}'), ('event_type', 'e'), ('expected_version', '1'), ('since', 'epoch'), ('cron', '* * * * *'),
  ('_bytes', 'v'), ('_payload', 'v'), ('source', 'source'), ('outbox.key', 'id'), ('outbox.payload', 'id'),
  ('sink', 'sink'), ('handler', 'handle'), ('config', :'connector'), ('name', 'n'), ('create_connector.name', 'new'),
  ('group', 'g'), ('commit_offset.group', 'new'), ('consume.group', 'new'), ('project.group', 'new'), ('next_offset', '0'),
  ('target', 'earliest'), ('force', 'true'), ('id', '1'), ('ids', '{1}'), ('cancel_delayed.id', NULL), ('lease', '1 minute'),
  ('delay', '1 day'), ('alone', 'true'), ('reason', 'r'), ('receipt', :'receipt'), ('receipts', ARRAY[:'receipt']::text),
  ('bucket', 'b'), ('create_bucket.bucket', 'new'), ('value', 'v'), ('store', 's'), ('data', 'v'),
  ('upload', object_begin('s', 'n')::text), ('resource_type', 'topic'), ('resource_name', 'other'), ('principal', 'User:a'),
  ('drop_user.principal', 'old'), ('operation', 'read'), ('permissions', '{}'), ('scram_sha256', pg_temp.credential(256, 1)), ('scram_sha512', NULL),
  ('append_stream_batch.event_types', '{e}'), ('version', '0'), ('erase.topic', 'plain'),
  ('action', 'retry'), ('change_jobs.event_type', NULL), ('result', '1'),
  ('groups', '{g}'), ('topics', '{t}'), ('client_id', ''), ('rates', '{"request_rate": 1}'), ('enforces', 'true'), ('retention', '1 day');

-- Every argument is also tried with NULL. The long text cannot be compressed into an index entry.
CREATE TEMP TABLE extreme_values (type, value) AS
SELECT e.type::regtype, unnest(e.examples)
  FROM (SELECT string_agg(md5(n::text), '') FROM generate_series(1, 300) n) AS l (long_text), LATERAL (VALUES
       ('text', ARRAY['', 'unknown', long_text]),
       ('bytea', ARRAY['', long_text]),
       ('int', '{-2147483648,-1,0,2147483647}'),
       ('bigint', '{-9223372036854775808,-1,0,9223372036854775807}'),
       ('interval', '{-1 day,0,100000 years}'),
       ('timestamptz', '{-infinity,infinity}'),
       ('jsonb', ARRAY['null', '[]', '{}', '{"request_rate": 0}', '{"max_topics": -1}']),
       ('text[]', ARRAY['{}', '{NULL}', '{""}', ARRAY[long_text]::text]),
       ('bigint[]', ARRAY['{}', '{NULL}', '{1,1}'])) AS e (type, examples);

-- maintain() cannot run in this transaction, and the overloads with the argument "unnamed" always raise an error.
CREATE TEMP TABLE arguments AS
SELECT p.oid::regprocedure AS function, p.proname, a.name, a.position, p.provariadic <> 0 AND a.position = p.pronargs AS is_variadic,
       CASE WHEN a.type::regtype::text LIKE 'any%array' THEN 'text[]'
            WHEN a.type::regtype::text LIKE 'any%' THEN 'bytea'
            ELSE a.type::regtype END AS type
  FROM pg_proc p, unnest(p.proargtypes::oid[], p.proargnames[1:p.pronargs]) WITH ORDINALITY AS a (type, name, position)
 WHERE p.pronamespace = 'pgcursus'::regnamespace AND p.proname <> 'maintain' AND 'unnamed' <> ALL (p.proargnames);

-- The statement that calls a function with valid values, except for the argument _replaced.
CREATE FUNCTION pg_temp.call_of(_function regprocedure, _replaced text, _value text) RETURNS text LANGUAGE sql AS $$
  SELECT format('SELECT pgcursus.%I(%s)', min(a.proname), string_agg(
           format('%s%I => %L::%s', CASE WHEN a.is_variadic THEN 'VARIADIC ' END, a.name,
                  CASE WHEN a.name = _replaced THEN _value ELSE v.value END, a.type), ', ' ORDER BY a.position)
           FILTER (WHERE a.name = _replaced OR v.name IS NOT NULL))
    FROM arguments a
    LEFT JOIN LATERAL (SELECT * FROM valid_values v
                        WHERE v.name IN (a.name, a.proname || '.' || a.name)
                        ORDER BY length(v.name) DESC
                        LIMIT 1) v ON true
   WHERE a.function = _function
$$;

-- The error of a statement, if any. is_internal: PostgreSQL reports a violated constraint, an index entry that is too
-- large, or a fault in a function's own logic.
CREATE FUNCTION pg_temp.try(_statement text, OUT error text, OUT is_internal boolean) LANGUAGE plpgsql AS $$
DECLARE
  _context text;
BEGIN
  EXECUTE _statement;
  SET CONSTRAINTS ALL IMMEDIATE;
  RAISE SQLSTATE 'UNDO0';
EXCEPTION
  WHEN SQLSTATE 'UNDO0' THEN
    NULL;
  WHEN OTHERS OR assert_failure THEN
    GET STACKED DIAGNOSTICS _context = PG_EXCEPTION_CONTEXT;
    error := SQLSTATE || ' ' || left(SQLERRM, 200);
    is_internal := SQLERRM LIKE 'RAISE statement option%'
                   OR (SQLSTATE ~ '^(20|21|23|54|P0|XX)' AND split_part(_context, E'\n', 1) NOT LIKE '% at RAISE');
END
$$;

SELECT is_empty($$SELECT f.function, t.error
                    FROM (SELECT DISTINCT function FROM arguments) f, pg_temp.try(pg_temp.call_of(f.function, NULL, NULL)) t
                   WHERE t.error IS NOT NULL$$,
                'every_function_accepts_the_valid_values');
SELECT is_empty($$SELECT a.proname, a.name, left(e.value, 30), t.error
                    FROM arguments a,
                         LATERAL (SELECT x.value FROM extreme_values x WHERE x.type = a.type UNION ALL SELECT NULL) e,
                         pg_temp.try(pg_temp.call_of(a.function, a.name, e.value)) t
                   WHERE t.is_internal$$,
                'no_extreme_value_causes_an_internal_error');

SELECT * FROM finish();
ROLLBACK;
