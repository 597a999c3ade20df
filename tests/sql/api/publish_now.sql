-- publish_now(): partitioning, stored values and errors.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 4) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('round', 3, _partitioner => 'round_robin') \g /dev/null

SELECT is(publish_now('t', 'order-123', 'v'), 0::bigint, 'the_offset_is_returned');
SELECT is(publish_now('t', 'order-123', 'w'), 1::bigint, 'offsets_rise');
SELECT is((SELECT string_agg(r.partition || ':' || convert_from(r.payload, 'UTF8'), ' ' ORDER BY r."offset")
             FROM records r WHERE r.topic = 't'), '2:v 2:w', 'keys_are_partitioned_as_by_the_broker');
SELECT is(publish_now('t', 'order-123', 'x', partition => 3), 0::bigint, 'a_partition_that_is_given_wins');
SELECT is(publish_now(topic => 't', key => NULL, payload => 'z', partition => 0, event_type => 'made',
                  metadata => 'm', created_at => '2020-01-02 03:04:05.678+00'), 0::bigint,
          'arguments_may_be_named');
SELECT is((SELECT (r.key, r.payload, r."timestamp" = '2020-01-02 03:04:05.678+00', r.event_type,
                   r.metadata, r.producer_id)::text
             FROM records r WHERE r.topic = 't' AND r.partition = 0),
          '(,"\\x7a",t,made,m,)', 'the_given_fields_are_stored');
SELECT is((SELECT (b.byte_count, b.keys IS NULL, b.timestamps IS NULL, b.event_types IS NULL)::text
             FROM record_batches b JOIN topic_definition('t') USING (log_id) WHERE b.partition = 3),
          '(10,f,t,t)', 'omitted_fields_are_null');
SELECT publish_now('round', 'same key', 'v') FROM generate_series(1, 60) \g /dev/null
SELECT cmp_ok((SELECT count(DISTINCT r.partition) FROM records r WHERE r.topic = 'round'), '>', 1::bigint,
              'round_robin_ignores_the_key');
SELECT publish_now('t', '', 'v') FROM generate_series(1, 60) \g /dev/null
SELECT cmp_ok((SELECT count(DISTINCT r.partition) FROM records r WHERE r.topic = 't'), '>', 2::bigint,
              'an_empty_key_is_no_key');

SELECT throws_ok($$SELECT publish_now('nope', 'k', 'v')$$, '42704', 'topic "nope" does not exist',
                 'an_unknown_topic_is_rejected');
SELECT throws_ok($$SELECT publish_now('__consumer_offsets', 'k', 'v')$$, '42704', NULL,
                 'the_internal_topic_does_not_exist');
SELECT throws_ok($$SELECT publish_now('t', 'k', 'v', 4)$$, '22023', NULL, 'an_unknown_partition_is_rejected');
SELECT throws_ok($$SELECT publish_now('t', 'k', 'v', -1)$$, '22023', NULL, 'a_negative_partition_is_rejected');
SELECT publish_now('t', 'k', NULL, 1), publish_now('t', '', '', 1) \g /dev/null
SELECT is((SELECT array_agg((r.key, r.payload)::text ORDER BY r."offset") FROM records r
            WHERE r.topic = 't' AND r.partition = 1 AND r.payload IS DISTINCT FROM 'v'),
          ARRAY['("\\x6b",)', '("\\x","\\x")'], 'a_null_payload_differs_from_an_empty_one');

-- Headers.
CREATE FUNCTION pg_temp.kept(_headers jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE _offset bigint := pgcursus.publish_now('t', 'k', 'v', 0, headers => _headers);
BEGIN
  RETURN (SELECT r.headers FROM pgcursus.read('t', 0, _offset) r);
END
$$;
SELECT is(pg_temp.kept(h), h, 'headers_come_back: ' || h::text)
  FROM unnest(ARRAY['{"a": "", "b": "x", "key of \u00fc": "\u20ac \ud83d\ude00 \n", "": null}',
                    '{"a": {"base64": "AAECAwQFBgc="}, "b": {"base64": "/w=="}}']::jsonb[]) h;
SELECT is(pg_temp.kept('{"n": 1.5, "y": true, "o": {"base64": "eA==", "a": []}}'),
          '{"n": "1.5", "y": "true", "o": "{\"a\": [], \"base64\": \"eA==\"}"}', 'other_values_are_stored_as_their_text');
SELECT is(pg_temp.kept('{}'), NULL, 'absent_headers_are_null');
SELECT throws_ok($$SELECT publish_now('t', 'k', 'v', headers => '["a"]')$$, '22023', NULL, 'a_list_is_rejected');
SELECT is(headers_of(decode('00000003' || '00000001610000000131' || '00000001610000000132' || '00000001ff00000002c0af', 'hex')),
          '{"a": "2", "/w==": {"base64": "wK8="}}', 'the_last_duplicate_header_wins_and_binary_values_are_base64');
SELECT throws_ok($$SELECT publish_now('t', 'k', convert_to(repeat('x', 67000000), 'UTF8'))$$, '22023', NULL,
                 'a_record_larger_than_a_frame_is_rejected');
SELECT count(*) FROM pg_temp.create_topic('closed', _auth_policy => 'deny_write') \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('listed', _auth_policy => 'acl', _write_acl => '{alice}') \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('unread', _auth_policy => 'deny_read') \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('replay', _event_sourcing => true, _idempotent => true,
                                          _aggregate_replay => true) \g /dev/null
SELECT throws_ok($$SELECT publish_now('closed', 'k', 'v')$$, '42501', NULL, 'deny_write_is_rejected');
SELECT throws_ok($$SELECT publish_now('listed', 'k', 'v')$$, '42501', NULL,
                 'an_acl_admits_the_listed_principals');
SELECT lives_ok($$SELECT publish_now('unread', 'k', 'v')$$, 'deny_read_may_be_written');
SELECT throws_ok($$SELECT publish_now('replay', 'k', 'v')$$, '0A000', NULL, 'a_replay_topic_is_rejected');
SELECT is((SELECT count(*) FROM records r WHERE r.topic IN ('closed', 'listed', 'replay')), 0::bigint,
          'nothing_rejected_is_stored');
SELECT * FROM finish();
ROLLBACK;
