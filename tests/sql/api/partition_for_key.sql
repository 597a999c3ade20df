-- partition_for_key() agrees with publish(), for random keys of each type and random partition counts.
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
SELECT no_plan();
\set seed 1
\getenv seed PGCURSUS_TEST_SEED
SELECT setseed(:seed % 1000003 / 1000003.0) \g /dev/null

CREATE TEMP TABLE cases AS
SELECT concat_ws('-', partitioner, event_sourcing, n) AS topic, partitioner, event_sourcing,
       CASE n WHEN 1 THEN 2 ^ (1 + floor(random() * 4)) ELSE 2 + floor(random() * 40) END::int AS partitions
  FROM unnest('{murmur2,hash_key}'::text[]) partitioner, unnest('{false,true}'::boolean[]) event_sourcing, generate_series(1, 2) n;
SELECT pgcursus.create_topic(topic, partitions, jsonb_build_object('partitioner', partitioner, 'event_sourcing', event_sourcing))
  FROM cases \g /dev/null

-- Publishes ten keys to each topic, with the predicted partition as the payload. _key is an expression of n and word.
CREATE FUNCTION pg_temp.agrees(_key text) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  _ids bigint[];
BEGIN
  EXECUTE format($query$
    SELECT array_agg(publish(topic, key => %1$s, payload => partition_for_key(topic, %1$s)))
      FROM (SELECT topic, floor(random() * 60000 - 30000)::int AS n, left(md5(random()::text), 1 + floor(random() * 20)::int) AS word
              FROM cases, generate_series(1, 10)) k$query$, _key) INTO _ids;
  RETURN (SELECT count(*) FROM outbox_records o WHERE o.id = ANY (_ids) AND text_of(o.payload) = o.partition::text) = 80;
END
$$;
SELECT ok(pg_temp.agrees(key), 'agrees_with_publish: ' || key)
  FROM unnest(ARRAY[
    $$word$$, $$'ü' || word$$, $$'a literal'$$, $$word::varchar$$, $$word::char(24)$$, $$word::name$$, $$word::"char"$$,
    $$n::smallint$$, $$n$$, $$n * 5000000000$$, $$n / 8.0$$, $$n / 7::float8$$, $$n > 0$$, $$md5(word)::uuid$$, $$sha256(word::bytea)$$,
    $$'\x0000000007'::bytea || word::bytea$$,  -- the schema registry's wire format
    $$to_timestamp(n)$$, $$to_jsonb(word)$$, $$json_build_object('id', n)$$, $$ARRAY[n, 1]$$, $$(word, n)$$]) key;
DELETE FROM outbox_records;

SELECT append_stream(topic, 'k' || n, 1, 'created', partition_for_key(topic, 'k' || n))
  FROM cases, generate_series(1, 10) n WHERE event_sourcing \g /dev/null
SELECT is(count(*), 40::bigint, 'agrees_with_append_stream') FROM records r WHERE r.payload_text = r.partition::text;

SELECT pgcursus.create_topic('murmur2', 12), pgcursus.create_topic('hash_key', 12, '{"partitioner": "hash_key"}'),
       pgcursus.create_topic('round_robin', 12, '{"partitioner": "round_robin"}'), pgcursus.create_topic('single', 1) \g /dev/null
SELECT is(partition_for_key(topic, key), expected, rule)
  FROM (VALUES ('murmur2', NULL, NULL, 'a_null_key_has_no_partition'),
               ('murmur2', '', 9, 'murmur2_hashes_an_empty_key'),
               ('hash_key', '', NULL, 'hash_key_treats_an_empty_key_as_none'),
               ('round_robin', 'a', NULL, 'round_robin_ignores_the_key'),
               ('single', NULL, 0, 'a_single_partition_leaves_no_choice')) AS c (topic, key, expected, rule);
SELECT is(partition_for_key('murmur2', NULL), NULL, 'a_null_needs_no_cast');

SELECT publish(topic, key => n % 5, payload => n) FROM unnest('{murmur2,round_robin}'::text[]) topic, generate_series(1, 50) n \g /dev/null
SELECT pg_temp.relay() \g /dev/null
SET ROLE pgcursus_reader;
SELECT array_agg(payload_text) AS latest FROM pgcursus.records('murmur2', pgcursus.partition_for_key('murmur2', 3), key => 3, last => 1) \gset
RESET ROLE;
SELECT is(:'latest'::text, '{48}', 'a_reader_finds_the_latest_record_in_one_partition');
SELECT is(count(*), 10::bigint, 'without_a_partition_all_are_searched')
  FROM records('round_robin', partition_for_key('round_robin', 3), key => 3);

SELECT alter_topic('murmur2', 13) \g /dev/null
SELECT is(partition_for_key('murmur2', 'a'), (murmur2('a') % 13)::int, 'new_partitions_count_at_once');
SELECT * FROM finish();
ROLLBACK;
