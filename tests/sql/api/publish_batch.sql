-- publish_batch() and publish_batch_now(): array types, partitioning and results.
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 1) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('four', 4) \g /dev/null

CREATE FUNCTION pg_temp.stored(_call text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _before bigint := (SELECT p.end_offset FROM pgcursus.partitions p WHERE p.topic = 't');
BEGIN
  EXECUTE 'SELECT ' || _call;
  PERFORM pg_temp.relay();
  RETURN (SELECT string_agg(coalesce(encode(r.key, 'escape'), 'NULL') || '=' || coalesce(encode(r.payload, 'escape'), 'NULL'),
                            ' ' ORDER BY r."offset")
            FROM pgcursus.read('t', 0, _before) r);
END
$$;
SELECT is(pg_temp.stored(c.call), c.stored, c.call)
  FROM (VALUES
    ($$publish_batch('t', NULL, ARRAY['a', 'b'])$$, 'NULL=a NULL=b'),
    ($$publish_batch('t', ARRAY[1, NULL, 3], ARRAY['a', NULL, ''])$$, '1=a NULL=NULL 3='),
    ($$publish_batch('t', '{1,2}', ARRAY['{"n": 1}', '{}']::jsonb[])$$, '1={"n": 1} 2={}'),
    ($$publish_batch('t', ARRAY['k']::varchar[], ARRAY['\x00ff'::bytea])$$, $$k=\000\377$$),
    ($$publish_batch('t', array_agg(n), array_agg(json_build_object('n', n)))
       FROM generate_series(1, 2) n$$, '1={"n" : 1} 2={"n" : 2}'),
    ($$publish_batch(topic => 't', keys => ARRAY['a'], payloads => ARRAY['b'])$$, 'a=b'),
    ($$publish_batch('t', '{}', ARRAY[]::text[])$$, NULL),
    ($$publish_batch('t', NULL, ARRAY['a', 'b', 'c'], idempotency_keys => ARRAY['x', NULL, 'x'])$$, 'NULL=a NULL=b')
  ) AS c (call, stored);
SELECT publish_batch('t', ARRAY['k'], ARRAY['p'], event_types => ARRAY['made'], metadata => ARRAY['m'],
                     created_at => ARRAY['2020-01-02 03:04:05+00'::timestamptz], headers => '{"{\"h\": \"1\"}"}') \g /dev/null
SELECT is(pg_temp.relay(), 1::bigint, 'a_batch_of_one');
SELECT is((SELECT (r.event_type, r.metadata, r."timestamp" = '2020-01-02 03:04:05+00', r.headers)::text
             FROM records r WHERE r.topic = 't' ORDER BY r."offset" DESC LIMIT 1), '(made,m,t,"{""h"": ""1""}")',
          'each_record_has_the_given_fields');
SELECT throws_ok($$SELECT publish_batch('t', ARRAY[1], ARRAY['a', 'b'])$$, '22023', NULL,
                 'arrays_of_different_lengths_are_rejected');
SELECT throws_ok($$SELECT publish_batch('t', NULL, ARRAY['a'], 7)$$, '22023', NULL, 'an_unknown_partition_is_rejected');

SELECT is((SELECT array_agg((b.record_partition, b.record_offset)::text ORDER BY n)
             FROM publish_batch_now('four', ARRAY['order-123', 'a', 'order-123', 'user-1'], ARRAY[1, 2, 3, 4])
                  WITH ORDINALITY AS b (record_partition, record_offset, n)),
          (SELECT array_agg((partition_of_key(k::bytea, 4), o)::text ORDER BY n)
             FROM unnest(ARRAY['order-123', 'a', 'order-123', 'user-1'], ARRAY[0, 0, 1, 1]) WITH ORDINALITY AS e (k, o, n)),
          'publish_batch_now_returns_each_partition_and_offset');
SELECT is((SELECT string_agg(convert_from(r.payload, 'UTF8'), ' ' ORDER BY r.payload) FROM records r
            WHERE r.topic = 'four'), '1 2 3 4', 'the_published_records_are_in_the_log');
SELECT is((SELECT count(*) FROM outbox_records), 0::bigint, 'the_published_records_leave_the_outbox');
SELECT * FROM finish();
ROLLBACK;
