-- Every column of every public view, for a reader whose ACLs allow nothing. All content is the word "secret".
-- pytest: gate
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
CREATE ROLE test_reader IN ROLE pgcursus_reader;
GRANT USAGE ON SCHEMA public TO test_reader;
SELECT pgcursus.create_topic('closed', 1), pgcursus.create_topic('closed-events', 1, '{"event_sourcing": true}'),
       create_bucket('closed'), create_object_store('closed') \g /dev/null
SELECT publish_now('closed', 'secret', 'secret', NULL, 'secret', 'secret'),
       publish('closed', 'secret', 'secret', NULL, 'secret', 'secret', idempotency_key => 'secret', deliver_at => now() + '1 day'),
       append_stream('closed-events', 'secret', 1, 'secret', 'secret'), kv_put('closed', 'secret', 'secret'),
       object_put('closed', 'closed', 'secret') \g /dev/null
SELECT schedule('closed', 'closed', '@daily', 'UTC', 'secret', 'secret', '{"secret": 1}', 'secret') \g /dev/null
INSERT INTO remote_objects (key, state, log_id, partition, base_offset, end_offset, blocks)
SELECT 'secret', 'stored', log_id, 0, 0, 1, '{}' FROM topic_definition('closed');
SELECT register_group('closed', 'topic', 'closed'), pg_temp.join_group('closed', 'closed', 'closed') \g /dev/null
SELECT begin_transaction('closed', p.producer_id, p.producer_epoch, 60000) FROM init_producer_id('closed', 10, 10) p \g /dev/null
SELECT register_schema('closed', c.revision, 'AVRO', 'secret', 'secret', '{}', '{}', '{}')
  FROM schemas_to_compare('closed', NULL, NULL) c \g /dev/null
SELECT configure_queue('closed-queue', history => '1 day') \g /dev/null
SELECT reject(receipt, 'secret') FROM take('closed-queue', 'closed') \g /dev/null
CREATE TABLE public.closed (id int PRIMARY KEY);
SELECT outbox('public.closed', 'closed') \g /dev/null
SELECT set_test_database(force => true), relay_outbox() \g /dev/null
SELECT add_acl_entry(t, '*', 'User:alice', 'all') FROM unnest('{topic,group,transactional_id}'::text[]) t \g /dev/null

SELECT is(count(*), 1::bigint, 'the_closed_group_has_a_member') FROM visible_members(caller_ticket(), 'closed');
SET LOCAL ROLE test_reader;
SELECT is_empty($$SELECT visible_members(caller_ticket(), 'closed')$$, 'the_helper_of_the_view_members_hides_it');
RESET ROLE;

CREATE TEMP TABLE view_columns AS
SELECT c.relname::text AS view, a.attname::text AS name, a.atttypid::regtype AS type
  FROM pg_class c
  JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0
 WHERE c.relnamespace = 'pgcursus'::regnamespace AND has_table_privilege('test_reader', c.oid, 'SELECT')
   AND c.relname NOT IN ('brokers', 'help');  -- every client may know these

CREATE FUNCTION pg_temp.result(_role text, _query text) RETURNS jsonb LANGUAGE plpgsql SET jit = off AS $$
DECLARE
  _result jsonb;
BEGIN
  PERFORM set_config('role', _role, true);
  EXECUTE _query INTO _result;
  RESET ROLE;
  RETURN _result;
END
$$;
SELECT is(ARRAY[pg_temp.result('none', q), pg_temp.result('test_reader', q)], '{true,false}', view || ' hides its rows')
  FROM (SELECT DISTINCT view FROM view_columns) v, format('SELECT to_jsonb(count(*) > 0) FROM pgcursus.%I', view) q;

CREATE FUNCTION public.peek(anyelement) RETURNS boolean LANGUAGE plpgsql COST 0.0001 AS $$
BEGIN
  RAISE EXCEPTION 'the function has received %', $1;
END
$$;
SELECT is(pg_temp.result('test_reader', format('SELECT to_jsonb(count(*)) FROM pgcursus.%I v WHERE public.peek(v.%I)', view, name)),
          '0', format('a function does not receive %s.%s', view, name))
  FROM view_columns;

-- Comparisons do pass a security barrier, and EXPLAIN ANALYZE tells how many rows they let through.
CREATE FUNCTION pg_temp.counts(_view text, _column text, _guess text) RETURNS jsonb LANGUAGE sql AS $$
  SELECT jsonb_path_query_array(pg_temp.result('test_reader', format(
    'EXPLAIN (ANALYZE, FORMAT JSON) SELECT FROM pgcursus.%I WHERE %I = %L', _view, _column, _guess)), 'strict $.**."Actual Rows"')
$$;
CREATE TEMP VIEW confirmed_guesses AS
SELECT view, name
  FROM (SELECT * FROM view_columns WHERE type IN ('text', 'bytea') OFFSET 0) c
 WHERE pg_temp.counts(view, name, 'secret') <> pg_temp.counts(view, name, 'wrong');
SELECT is_empty('TABLE confirmed_guesses', 'a_guess_of_content_is_not_confirmed');
SET LOCAL enable_nestloop = off;
SET LOCAL enable_mergejoin = off;
SET LOCAL join_collapse_limit = 1;
SET LOCAL from_collapse_limit = 1;
SELECT is_empty('TABLE confirmed_guesses', 'nor_with_a_plan_that_the_reader_has_forced');
SELECT * FROM finish();
ROLLBACK;
