-- Packed topics in SQL: the features that reject them, and batches with a codec that SQL cannot decompress.
-- tests/e2e/storage/test_packed_sql.py tests the decoding.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET LOCAL jit = off;

SELECT pgcursus.create_topic('a'), pgcursus.create_topic('p', 2, '{"pgcursus.storage.format": "packed"}') \g /dev/null
SELECT publish_now('a', 'k', 'v') \g /dev/null
SELECT throws_like(q, '%pgcursus.storage.format%', q) FROM unnest(ARRAY[
  $$SELECT * FROM take('q', 'p')$$,
  $$SELECT configure_queue('q', topic => 'p')$$,
  $$SELECT redrive('q', 'p')$$,
  $$SELECT alter_topic('p', settings => '{"cleanup.policy": "compact"}')$$,
  $$SELECT alter_topic('p', settings => '{"pgcursus.storage.format": null}')$$,
  $$SELECT alter_topic('a', settings => '{"pgcursus.storage.format": "packed"}')$$]) q;
CREATE FUNCTION public.sink(records pgcursus.log_record[]) RETURNS void LANGUAGE sql AS '';
SELECT grant_connector_sink('public.sink') \g /dev/null
SELECT lives_ok($$SELECT create_connector('c', '{"connector.class": "pgcursus.FunctionSink", "topics": "a,p", "function": "public.sink"}')$$,
                'a_sink_connector_accepts_a_packed_topic');

-- Partition 0 has three batches of one record, from the years 2001, 2002 and 2003. The second is compressed with zstd.
SELECT append(t.log_id, NULL, 0, 1, 9, false, false, 1, false, NULL, NULL, NULL, NULL, NULL, NULL,
              ARRAY[unix_ms(make_timestamptz(2000 + n, 6, 1, 0, 0, 0))], NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
              _packed => '\x10000000026b027600', _compression => CASE n WHEN 2 THEN 4 ELSE 0 END, _timestamp_starts => '{0}')
  FROM topic_definition('p') t, generate_series(1, 3) n \g /dev/null
UPDATE record_batches SET appended_at = to_timestamp(timestamps[1] / 1000) WHERE packed IS NOT NULL;
SELECT pg_temp.append('p', '{v}', 1) \g /dev/null

CREATE FUNCTION pg_temp.count(_source text) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  _count bigint;
BEGIN
  EXECUTE 'SELECT count(r.*) FROM (SELECT * FROM pgcursus.' || _source || ') r' INTO _count;
  RETURN _count;
END
$$;
SELECT throws_like('SELECT count(*) FROM ' || q, '%offset 1 of partition 0 of packed topic "p"%zstd', q || ' reaches the batch')
  FROM unnest(ARRAY[
    'records', $$records WHERE "offset" = 1$$, $$records WHERE key = 'x'$$, 'records WHERE payload IS NOT NULL',
    'records WHERE schema_version = 1', 'records WHERE aggregate_version = 1', $$records WHERE event_type = 'x'$$,
    $$records WHERE metadata = 'x'$$, 'records WHERE headers IS NOT NULL', $$records WHERE payload_text = 'x'$$,
    $$records('p')$$, $$records('p') WHERE key = 'x'$$, $$records('p', key => 'x')$$, $$records('p', key => 'k', last => 2)$$,
    $$records WHERE key_text = 'x'$$, $$records WHERE payload_json ? 'x'$$, $$records('p', contains => '{"a": 1}')$$,
    $$read('p', 0)$$, $$read_text('p', 0)$$, $$read_json('p', 0)$$, $$show_records('p', 0, NULL, NULL, true, 9)$$]) q;
CREATE TEMP VIEW failures AS
SELECT * FROM (VALUES
  ($$records WHERE topic = 'a'$$, 1), ($$records WHERE topic <> 'p'$$, 1), ('records WHERE partition = 1', 1),
  ($$records WHERE topic = 'p' AND "offset" <> 1$$, 3), ($$records WHERE topic = 'p' AND key = 'k' AND "offset" > 1$$, 1),
  ($$records WHERE topic = 'p' AND "timestamp" > '2003-01-01'$$, 2), ($$records WHERE appended_at < '2002-01-01'$$, 1),
  ($$records('p') LIMIT 1$$, 1), ($$records('p') WHERE partition = 1$$, 1), ($$records('p', 0, 2)$$, 1),
  ($$records('p', max_records => 1)$$, 2), ($$records('p', key => 'k', last => 1)$$, 1), ($$records('p', until => '2002-01-01')$$, 1),
  ($$records('p', 0, timestamp_since => '2003-01-01')$$, 1), ($$records('p', timestamp_until => '2002-01-01')$$, 1),
  ($$read('p', 0, 0, 1)$$, 1), ($$read_json('p', 0, 2)$$, 1)) v (query, count)
 WHERE pg_temp.count(query) <> count;
SELECT is_empty('TABLE failures', 'a_query_that_does_not_reach_the_batch_succeeds');

SELECT commit_offset('g', 'p', n, n) FROM generate_series(0, 1) n \g /dev/null
SELECT is(pg_temp.count($$consume('g', 'p')$$), 1::bigint, 'consume_returns_the_records_before_the_batch');
SELECT throws_ok($$SELECT * FROM consume('g', 'p')$$, '0A000', NULL, 'and_does_not_skip_it');

-- A query that decoded the first batch would now fail too.
UPDATE record_batches SET packed = 'x' WHERE packed IS NOT NULL AND base_offset = 0;
SELECT is(pg_temp.count('records WHERE ' || c), 1::bigint, c || ' decodes nothing')
  FROM unnest(ARRAY[$$topic <> 'p'$$, 'partition > 0', $$topic = 'p' AND partition = 0 AND appended_at > '2003-01-01'$$]) c;
CREATE ROLE test_reader IN ROLE pgcursus_reader;
SELECT add_acl_entry('topic', 'p', 'User:alice', 'all') \g /dev/null
SET LOCAL ROLE test_reader;
SELECT count(*) AS visible FROM pgcursus.records WHERE key = 'k' \gset
SET LOCAL enable_nestloop = off;
SET LOCAL join_collapse_limit = 1;
SET LOCAL from_collapse_limit = 1;
SELECT count(*) AS forced FROM pgcursus.records WHERE key = 'k' \gset
RESET ROLE;
SELECT is(ARRAY[:visible, :forced], '{1,1}', 'a_topic_that_the_role_may_not_read_causes_no_error');
RESET enable_nestloop;
RESET join_collapse_limit;
RESET from_collapse_limit;

SELECT is((SELECT r.status FROM topic_definition('a') t, append(
             t.log_id, NULL, 0, 1, 1, false, false, 1, false, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
             NULL, NULL, NULL, NULL, NULL, NULL, _packed => 'x') r),
          'stale_topic', 'a_packed_row_cannot_enter_another_topic');

UPDATE topic_defaults SET cleanup_policy = 'compact';
SELECT throws_like($$SELECT pgcursus.create_topic('d', settings => '{"pgcursus.storage.format": "packed"}')$$,
                   '%pgcursus.storage.format=packed must be delete%', 'a_default_policy_that_compacts_is_rejected');
SELECT lives_ok($$SELECT pgcursus.create_topic('d', settings => '{"pgcursus.storage.format": "packed", "cleanup.policy": "delete"}')$$,
                'unless_the_topic_overrides_it');

-- 2,001 uncompressed blocks of four bytes, then a block with a match at distance 8,004 and five literals.
SELECT is(decompress_lz4('\x04224d184040c0040000807778797a'::bytea || decode(repeat('0400008061626364', 2000), 'hex')
                         || '\x0900000000441f50313233343500000000'::bytea),
          convert_to('wxyz' || repeat('abcd', 2000) || 'wxyz12345', 'UTF8'), 'an_lz4_match_reaches_across_blocks_without_matches');
SELECT is(decompress_lz4('\x04224d186040821100000010610000c0313233343536373839303132' || '\x00000000'::bytea),
          'a'::bytea || '\x00000000' || '123456789012', 'an_lz4_match_at_distance_zero_decodes_as_in_the_broker');

SELECT * FROM finish();
ROLLBACK;
