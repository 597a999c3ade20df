-- The guides' queries beside large topics, buckets and backlogs, with current statistics and PostgreSQL's default settings.
-- pytest: gate
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pgcursus.create_topic(t, 1) FROM unnest('{small,large,other.dlq}'::text[]) t \g /dev/null
SELECT pgcursus.create_topic(t, 1, '{"event_sourcing": true}') FROM unnest('{orders,carts}'::text[]) t \g /dev/null
SELECT create_bucket(b), create_object_store(b) FROM unnest('{small,large}'::text[]) b \g /dev/null
SELECT append_stream(t, 'order-123'::text, 1, 'created', 'v'::text) FROM unnest('{orders,carts}'::text[]) t \g /dev/null
SELECT kv_put('small', 'key', 'v'::text), object_put('small', 'notes.txt', 'v'),
       pg_temp.join_group('readers', 'member', 'small') \g /dev/null
SELECT publish_now(t, 'key'::text, 'v'::text) FROM unnest('{small,large,other.dlq}'::text[]) t, generate_series(1, 10) \g /dev/null
SELECT retry(receipt, '1 hour') FROM take('workers', 'large') \g /dev/null
SELECT FROM take('workers', 'large') \g /dev/null
SELECT reject(receipt) FROM take('mailers', 'small') \g /dev/null
SELECT set_test_database(force => true), relay_outbox() \g /dev/null
SELECT publish(t, 'key'::text, 'v'::text, deliver_at => now() + n * interval '1 hour')
  FROM unnest('{small,large}'::text[]) t, generate_series(1, 10) n \g /dev/null
SELECT begin_transaction('open', p.producer_id, p.producer_epoch, 600000) FROM init_producer_id('open', 10, 10) p \g /dev/null

CREATE TEMP TABLE queries (name text, query text, buffers int);
INSERT INTO queries VALUES
  ('one_stream', $$SELECT * FROM streams WHERE topic = 'orders' AND aggregate = 'order-123'$$),
  ('the_delayed_records_of_a_topic', $$SELECT * FROM delayed WHERE topic = 'small'$$),
  ('the_next_delayed_records', $$SELECT * FROM delayed WHERE topic = 'large' LIMIT 10$$),
  ('retrying_jobs', $$SELECT * FROM jobs WHERE "group" = 'workers' AND topic = 'large' AND state = 'retrying'$$),
  ('jobs_in_two_states', $$SELECT * FROM jobs WHERE "group" = 'workers' AND state IN ('running', 'retrying')$$),
  ('the_records_of_a_topic', $$SELECT * FROM records WHERE topic = 'small'$$),
  ('the_function_records', $$SELECT * FROM records('small', key => 'key'::text, last => 1)$$),
  ('dead_letters', $$SELECT * FROM dead_letters WHERE dead_letter_topic = 'small.dlq'$$),
  ('the_keys_of_a_bucket', $$SELECT * FROM kv WHERE bucket = 'small' ORDER BY key$$),
  ('the_objects_of_a_store', $$SELECT * FROM objects WHERE store = 'small'$$),
  ('an_object_in_any_store', $$SELECT * FROM objects WHERE name = 'notes.txt'$$),
  ('open_transactions', $$SELECT * FROM transactions WHERE NOT is_final ORDER BY age DESC$$);
INSERT INTO queries SELECT v, 'SELECT * FROM ' || v FROM unnest('{topics,partitions,groups,members,group_lag,queues}'::text[]) v;
ANALYZE;
-- The costlier of two plans counts, because a scan of an empty table is free, and plans differ in their access checks.
UPDATE queries SET buffers = pg_temp.buffers(query);
SET enable_seqscan = off;
UPDATE queries SET buffers = greatest(buffers, pg_temp.buffers(query));
RESET enable_seqscan;

\set rows 20000
INSERT INTO newest_batches (log_id, partition, base_offset, last_offset, appended_at, record_count, byte_count, kind,
                            idempotent, payloads, max_timestamp, peak_timestamp, end_position)
SELECT t.log_id, 0, n, n, now(), 1, 100, 0, false, ARRAY[repeat('x', 100)::bytea], 1, 1, n * 100
  FROM topic_definitions t, generate_series(10, :rows) n
 WHERE t.name IN ('large', 'carts', 'other.dlq');
INSERT INTO stream_versions (log_id, version, record_offset, base_offset, partition, byte_count, stream_key)
SELECT t.log_id, 1, n, n, 0, 100, ('cart-' || n)::bytea FROM topic_definition('carts') t, generate_series(10, :rows) n;
INSERT INTO delayed_records (deliver_at, log_id, partition, byte_count, topic, payload)
SELECT now() + interval '1 day' + n * 7919 % :rows * interval '1 s', t.log_id, 0, 100, 'large', repeat('x', 100)::bytea
  FROM topic_definition('large') t, generate_series(1, :rows) n;
INSERT INTO kv_entries (bucket_id, revision, created_at, operation, key, value)
SELECT b.bucket_id, n, now(), 0, ('key-' || n)::bytea, repeat('x', 100)::bytea
  FROM kv_buckets b, generate_series(1, :rows) n WHERE b.name = 'large';
INSERT INTO object_versions (store_id, name, byte_count, state)
SELECT s.store_id, 'object-' || n, 0, 'current' FROM object_stores s, generate_series(1, :rows) n WHERE s.name = 'large';
INSERT INTO transaction_states (transactional_id, producer_id, producer_epoch, state, deadline)
SELECT 'finished', 'producer', n, 'committed', now() FROM generate_series(1, :rows) n;
-- A random sample would miss a different number of the small topics in each run.
SET default_statistics_target = 300;
ANALYZE;
RESET default_statistics_target;

SELECT cmp_ok(pg_temp.buffers(query), '<=', 2 * buffers + 20, name || '_reads_no_other_data') FROM queries;
SELECT is(ARRAY(SELECT deliver_at FROM delayed WHERE topic = 'large' LIMIT 20),
          ARRAY(SELECT deliver_at FROM delayed_records WHERE topic = 'large' ORDER BY 1 LIMIT 20),
          'delayed_records_are_listed_in_the_order_of_their_due_times');

-- PostgreSQL compiles a query whose estimated cost is high, which takes seconds for a plan with all storage tables.
CREATE FUNCTION pg_temp.estimated_cost(_query text) RETURNS numeric LANGUAGE plpgsql AS $$
DECLARE
  _plan json;
BEGIN
  EXECUTE 'EXPLAIN (FORMAT JSON) ' || _query INTO _plan;
  RETURN _plan -> 0 -> 'Plan' ->> 'Total Cost';
END
$$;
SELECT pgcursus.create_topic('topic-' || n, 8), register_group('group-' || n, 'topic', 'topic-' || n),
       configure_queue('queue-' || n, topic => 'topic-' || n)
  FROM generate_series(1, 100) n \g /dev/null
ANALYZE topic_definitions, partition_states, group_definitions;
UPDATE pg_class SET reltuples = 1000 * reltuples WHERE relnamespace = 'pgcursus_internal'::regnamespace AND reltuples > :rows / 2;
SELECT cmp_ok(pg_temp.estimated_cost(query), '<', current_setting('jit_above_cost')::numeric, name || '_is_not_compiled')
  FROM queries
 WHERE query !~ 'FROM (delayed|kv|objects) ';  -- their plans are small, and so compiled quickly
SELECT * FROM finish();
ROLLBACK;
