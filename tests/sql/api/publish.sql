-- publish(): call forms, stored values and errors.
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 1) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('four', 4) \g /dev/null
CREATE DOMAIN pg_temp.blob AS bytea;
CREATE TABLE pg_temp.orders (
  id int, big bigint, code varchar(9), name text, at date, doc jsonb, raw json, bytes bytea, own pg_temp.blob, ref uuid,
  amount numeric, paid boolean, tags text[]);
INSERT INTO pg_temp.orders VALUES (
  7, 9000000000, 'c-7', E'na\u00efve', '2026-01-31', '{"b": 1, "a": "A"}', '{"b":1,  "b": "C:\\temp" }', '\x00ff5c',
  '\x5c78', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', 1.50, true, '{x,y}');

-- Returns the key and payload that a call stores, as escaped bytes.
CREATE FUNCTION pg_temp.stored(_call text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format('SELECT %s FROM pg_temp.orders o', _call);
  PERFORM pg_temp.relay();
  RETURN (SELECT format('%s|%s', coalesce(encode(r.key, 'escape'), 'NULL'), coalesce(encode(r.payload, 'escape'), 'NULL'))
            FROM pgcursus.records r WHERE r.topic = 't' ORDER BY r."offset" DESC LIMIT 1);
END
$$;
SELECT is(pg_temp.stored(c.call), c.stored, c.call)
  FROM (VALUES
    -- An untyped literal is always text.
    ($$publish('t', 'order-7', '{"path":"C:\\temp"}')$$, $$order-7|{"path":"C:\\\\temp"}$$),
    ($$publish('t', 'k', payload => '\101')$$, $$k|\\101$$),
    ($$publish('t', 'k', '{"x":"a\u0041"}')$$, $$k|{"x":"a\\u0041"}$$),
    ($$publish(topic => 't', key => 'k', payload => 'p')$$, 'k|p'),
    ($$publish('t', NULL, 'p')$$, 'NULL|p'),
    ($$publish('t', 'k', NULL)$$, 'k|NULL'),
    ($$publish('t', '', '')$$, '|'),
    ($$publish('t', 'k', 'p'::text)$$, 'k|p'),
    -- The key is optional.
    ($$publish('t', payload => 'p')$$, 'NULL|p'),
    ($$publish('t', payload => o.bytes)$$, $$NULL|\000\377\\$$),
    ($$publish('t', payload => o.doc, partition => 0)$$, 'NULL|{"a": "A", "b": 1}'),
    ($$publish_now('t', payload => 'now')$$, 'NULL|now'),
    ($$publish_now('t', payload => o.id)$$, 'NULL|7'),
    -- Keys.
    ($$publish('t', 42, 'p')$$, '42|p'),
    ($$publish('t', o.id, 'p')$$, '7|p'),
    ($$publish('t', o.big, 'p')$$, '9000000000|p'),
    ($$publish('t', o.code, 'p')$$, 'c-7|p'),
    ($$publish('t', o.name, 'p')$$, $$na\303\257ve|p$$),
    ($$publish('t', o.ref, 'p')$$, 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11|p'),
    ($$publish('t', o.amount, 'p')$$, '1.50|p'),
    ($$publish('t', o.at, 'p')$$, '2026-01-31|p'),
    ($$publish('t', o.bytes, 'p')$$, $$\000\377\\|p$$),
    ($$publish('t', o.doc ->> 'b', 'p')$$, '1|p'),
    ($$publish('t', 'order-' || o.id, 'p')$$, 'order-7|p'),
    -- Payloads.
    ($$publish('t', 'k', o.name)$$, $$k|na\303\257ve$$),
    ($$publish('t', 'k', o.code)$$, 'k|c-7'),
    ($$publish('t', 'k', o.doc)$$, 'k|{"a": "A", "b": 1}'),
    ($$publish('t', 'k', o.raw)$$, $$k|{"b":1,  "b": "C:\\\\temp" }$$),
    ($$publish('t', 'k', o.bytes)$$, $$k|\000\377\\$$),
    ($$publish('t', 'k', o.own)$$, $$k|\\x$$),
    ($$publish('t', 'k', o.id)$$, 'k|7'),
    ($$publish('t', 'k', o.paid)$$, 'k|true'),
    ($$publish('t', 'k', o.tags)$$, 'k|["x", "y"]'),
    ($$publish('t', 'k', jsonb_build_object('id', o.id))$$, 'k|{"id": 7}'),
    ($$publish('t', 'k', json_build_object('id', o.id))$$, 'k|{"id" : 7}'),
    ($$publish('t', o.id, to_jsonb(o) - 'raw' - 'doc' - 'bytes' - 'own' - 'tags' - 'name' - 'ref')$$,
     '7|{"at": "2026-01-31", "id": 7, "big": 9000000000, "code": "c-7", "paid": true, "amount": 1.50}'),
    ($$publish('t', o.id, r) FROM (SELECT 1 AS a, 'x' AS b) r, LATERAL (SELECT 7 AS id) o --$$, '7|{"a": 1, "b": "x"}'),
    ($$publish('t', convert_to('k', 'UTF8'), convert_to('p', 'UTF8'), 0, 'made', 'm', now(), '{}')$$, 'k|p')
  ) AS c (call, stored);

-- Drivers send untyped parameters.
PREPARE driver AS SELECT publish($1, $2, $3, headers => $4);
PREPARE typed (int, jsonb) AS SELECT publish('t', $1, $2);
EXECUTE driver('t', 'k', '{"x": "\u0041"}', '{}') \g /dev/null
EXECUTE typed(7, '{"x":1}') \g /dev/null
SELECT is(pg_temp.relay(), 2::bigint, 'untyped_driver_parameters_are_accepted');
SELECT is((SELECT string_agg(convert_from(r.payload, 'UTF8'), ' ' ORDER BY r."offset")
             FROM (SELECT * FROM records r WHERE r.topic = 't' ORDER BY r."offset" DESC LIMIT 2) r),
          '{"x": "\u0041"} {"x": 1}', 'untyped_parameters_are_text');

SELECT cmp_ok(publish('t', 'k', 'a'), '<', publish('t', 'k', 'b'), 'the_returned_number_increases');
SELECT publish('four', 'order-123', 'v'), publish('four', 'order-123', 'w', partition => 3),
       publish('four', '', 'any', partition => 0, event_type => 'made', metadata => 'm',
               created_at => '2020-01-02 03:04:05.678+00', headers => '{"trace": "4f1"}') \g /dev/null
SELECT is((SELECT count(*) FROM records r WHERE r.topic = 'four'), 0::bigint, 'nothing_is_in_the_log_at_once');
SELECT is(pg_temp.relay(), 5::bigint, 'all_outbox_records_reach_the_log');
SELECT is((SELECT string_agg(r.partition || ':' || convert_from(r.payload, 'UTF8'), ' ' ORDER BY r.partition)
             FROM records r WHERE r.topic = 'four'), '0:any 2:v 3:w', 'keys_are_partitioned_as_by_the_broker');
SELECT is((SELECT (r.event_type, r.metadata, r."timestamp" = '2020-01-02 03:04:05.678+00', r.headers)::text
             FROM records r WHERE r.topic = 'four' AND r.partition = 0), '(made,m,t,"{""trace"": ""4f1""}")',
          'a_record_has_the_given_fields');

SELECT throws_ok(c.call, c.code, NULL, c.name)
  FROM (VALUES
    ($$SELECT publish('nope', 'k', 'v')$$, '42704', 'an_unknown_topic_is_rejected'),
    ($$SELECT publish('t', 'v')$$, '22023', 'a_call_without_a_payload_is_rejected'),
    ($$SELECT publish_now('t', key => 7)$$, '42725', 'publish_now_without_a_payload_is_rejected'),
    ($$SELECT publish('t', 'k', 'v', 1)$$, '22023', 'an_unknown_partition_is_rejected'),
    ($$SELECT publish('t', 'k', 'v', headers => '["a"]')$$, '22023', 'headers_that_are_a_list_are_rejected'),
    ($$SELECT publish('t', 'k', repeat('x', 67000000))$$, '22023', 'a_record_larger_than_a_frame_is_rejected'),
    ($$SELECT publish('t', 'k', 'v', idempotency_key => repeat('x', 256))$$, '22023',
     'an_idempotency_key_too_long_for_the_index_is_rejected'),
    ($$SELECT publish('closed', 'k', 'v')$$, '42501', 'deny_write_is_rejected'),
    ($$SELECT publish('replay', 'k', 'v')$$, '0A000', 'a_replay_topic_is_rejected')) AS c (call, code, name),
       (SELECT count(*) FROM pg_temp.create_topic('closed', _auth_policy => 'deny_write')) one,
       (SELECT count(*) FROM pg_temp.create_topic('replay', _event_sourcing => true, _idempotent => true,
                                                  _aggregate_replay => true)) two;
SELECT is((SELECT count(*) FROM outbox_records), 0::bigint, 'rejected_records_do_not_enter_the_outbox');
SELECT * FROM finish();
ROLLBACK;
