-- publish_many() and publish_batch_now() give the same records as one publish() call for each, with a fixed number of calls.
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
SELECT no_plan();
SET track_functions = pl;
SELECT setseed(0.2) \g /dev/null
SELECT pgcursus.create_topic(t, 3) FROM unnest('{single,many,plain,direct,closed}'::text[]) t \g /dev/null
CREATE FUNCTION pg_temp.pick(VARIADIC _choices text[]) RETURNS text LANGUAGE sql AS $$
  SELECT _choices[1 + floor(random() * cardinality(_choices))::int]
$$;
CREATE TEMP TABLE samples AS
SELECT n, left(md5(random()::text), n % 11) AS key, pg_temp.pick(NULL, '', '\x00ff', 'é', repeat('x', 30000))::bytea AS payload,
       pg_temp.pick(NULL, 'made') AS event_type, pg_temp.pick(NULL, '', 'm') AS metadata,
       timestamptz '2026-01-01' + random() * interval '1 day' AS created_at,
       pg_temp.pick(NULL, '{}', '{"a": null, "b": {"base64": "AP8="}}')::jsonb AS headers,
       pg_temp.pick(NULL, NULL, 'i' || n % 20) AS idempotency_key, pg_temp.pick(NULL, '2001-01-01', '2999-01-01')::timestamptz AS deliver_at
  FROM generate_series(1, 200) n;
CREATE TEMP TABLE arrays AS
SELECT array_agg(key) AS keys, array_agg(payload) AS payloads, array_agg(event_type) AS event_types, array_agg(metadata) AS metadata,
       array_agg(created_at) AS created_at, array_agg(headers) AS headers, array_agg(idempotency_key) AS idempotency_keys,
       array_agg(deliver_at) AS deliver_at
  FROM (SELECT * FROM samples ORDER BY n) s;
CREATE FUNCTION pg_temp.log(_topic text) RETURNS text[] LANGUAGE sql AS $$
  SELECT array_agg((r.partition, r."offset", r.key, md5(r.payload), r.event_type, r.metadata, r."timestamp", r.headers)::text
                   ORDER BY r.partition, r."offset")
    FROM records r
   WHERE r.topic = _topic
$$;
CREATE FUNCTION pg_temp.fates(_topic text, _ids bigint[]) RETURNS text[] LANGUAGE sql AS $$
  SELECT array_agg((to_jsonb(s) - 'duplicate_of' || jsonb_build_object('of', array_position(_ids, s.duplicate_of)))::text ORDER BY u.n)
    FROM unnest(_ids) WITH ORDINALITY u (id, n), publish_status(_topic, u.id) s
$$;
CREATE FUNCTION pg_temp.delayed(_topic text) RETURNS text[] LANGUAGE sql AS $$
  SELECT array_agg(md5((to_jsonb(d) - '{id,log_id,topic,staged_at}'::text[])::text) ORDER BY d.id) FROM delayed_records d WHERE d.topic = _topic
$$;

SELECT array_agg(publish('single', key, payload, NULL, event_type, metadata, created_at, headers, idempotency_key, deliver_at)) AS single
  FROM (SELECT * FROM samples ORDER BY n) s \gset
SELECT pg_stat_get_xact_function_calls('admit_record'::regproc) AS admitted \gset
SELECT publish_many('many', keys, payloads, NULL, event_types, metadata, created_at, headers, idempotency_keys, deliver_at) AS many
  FROM arrays \gset
SELECT is(pg_stat_get_xact_function_calls('admit_record'::regproc) - :admitted, 1::bigint, 'publish_many_checks_the_limits_once');
SELECT count(publish('plain', key, payload, NULL, event_type, metadata, created_at, headers)) FROM (SELECT * FROM samples ORDER BY n) s \g /dev/null
SELECT pg_temp.relay() \g /dev/null
SELECT is(pg_temp.log('many'), pg_temp.log('single'), 'publish_many_appends_the_same_records');
SELECT is(pg_temp.delayed('many'), pg_temp.delayed('single'), 'publish_many_delays_the_same_records');
SELECT is(pg_temp.fates('many', :'many'), pg_temp.fates('single', :'single'), 'publish_many_returns_the_id_of_each_record');
SELECT is(publish_many('many', NULL::text[], NULL::text[]), '{}', 'no_records_give_no_ids');
SELECT throws_ok($$SELECT publish_many('many', NULL, ARRAY['a'], deliver_at => '{NULL,NULL}')$$, '22023', NULL, 'due_times_must_match_the_payloads');
SELECT throws_ok($$SELECT publish_many('many', NULL, ARRAY['a'], deliver_at => '{infinity}')$$, '22023', NULL, 'due_times_must_be_finite');
UPDATE broker_limits SET max_delayed_records_per_topic = cardinality(pg_temp.delayed('many')) + 2;
SELECT throws_ok($$SELECT publish_many('many', NULL, ARRAY[1, 2, 3], deliver_at => '{2999-01-01,2999-01-01,2999-01-01}')$$, '53400', NULL,
                 'every_delayed_record_counts_for_the_limit');
SELECT lives_ok($$SELECT publish_many('many', NULL, ARRAY[1, 2, 3], deliver_at => '{2999-01-01,NULL,2999-01-01}')$$,
                'only_delayed_records_count_for_the_limit');

SELECT pg_stat_get_xact_tuples_inserted('outbox_records'::regclass) AS inserted \gset
CREATE TEMP TABLE results AS
SELECT r.* FROM arrays, publish_batch_now('direct', keys, payloads, NULL, event_types, metadata, created_at, headers) WITH ORDINALITY r;
SELECT is(pg_stat_get_xact_tuples_inserted('outbox_records'::regclass), :inserted::bigint, 'publish_batch_now_bypasses_the_outbox');
SELECT is(pg_temp.log('direct'), pg_temp.log('plain'), 'publish_batch_now_appends_the_same_records');
SELECT is((SELECT array_agg(r."timestamp" ORDER BY s.ordinality)
             FROM results s JOIN records r ON (r.topic, r.partition, r."offset") = ('direct', s.record_partition, s.record_offset)),
          (SELECT array_agg(date_trunc('milliseconds', s.created_at) ORDER BY s.n) FROM samples s), 'offsets_are_returned_in_array_order');
SELECT ok(count(*) BETWEEN 4 AND 12 AND max(b.byte_count) < sql_batch_bytes() + 31000, 'large_arrays_are_split_into_batches')
  FROM record_batches b WHERE b.log_id = (SELECT t.log_id FROM topic_definition('direct') t);
SELECT is((SELECT count(DISTINCT id) FROM record_ids i, unnest(i.ids) id WHERE i.log_id = (SELECT t.log_id FROM topic_definition('direct') t)), 200::bigint,
          'every_record_has_an_id');

SELECT is(bytes_of_each(array_agg(v.i)) || bytes_of_each(array_agg(v.b)) || bytes_of_each(array_agg(v.u)),
          array_agg(bytes_of(v.i)) || array_agg(bytes_of(v.b)) || array_agg(bytes_of(v.u)), 'arrays_are_converted_like_their_elements')
  FROM (SELECT nullif(floor((random() - 0.5) * 10 ^ (n % 10))::int, 0) AS i, ((random() - 0.5) * 1.8e19)::bigint AS b, md5(random()::text)::uuid AS u
          FROM generate_series(1, 50) n) v;

-- MurmurHash2 as its definition states it, one byte at a time.
CREATE FUNCTION pg_temp.plain_murmur2(_key bytea) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  _m    CONSTANT bigint := x'5bd1e995'::bigint;
  _hash bigint := x'9747b28c'::bigint # length(_key);
  _word bigint := 0;
BEGIN
  FOR _i IN 0 .. length(_key) - 1 LOOP
    _word := _word | (get_byte(_key, _i)::bigint << (_i % 4 * 8));
    CONTINUE WHEN _i % 4 < 3;
    _word := _word * _m % 4294967296;
    _hash := (_hash * _m % 4294967296) # ((_word # (_word >> 24)) * _m % 4294967296);
    _word := 0;
  END LOOP;
  IF length(_key) % 4 > 0 THEN
    _hash := (_hash # _word) * _m % 4294967296;
  END IF;
  _hash := (_hash # (_hash >> 13)) * _m % 4294967296;
  RETURN (_hash # (_hash >> 15)) % 2147483648;
END
$$;
SELECT is(array_agg(murmur2(k)), array_agg(pg_temp.plain_murmur2(k)), 'murmur2_is_right_for_every_length')
  FROM (SELECT substr(sha256(float8send(random())), 1, n % 33) FROM generate_series(0, 299) n
         UNION ALL
        SELECT decode(repeat('ff', n), 'hex') FROM generate_series(1, 9) n) v (k);

CREATE ROLE shop IN ROLE pgcursus_writer;
SELECT add_acl_entry('topic', 'closed', 'User:alice', 'write') \g /dev/null
SET ROLE shop;
SELECT throws_ok(format($$SELECT pgcursus.%s('closed', ARRAY[1], ARRAY[1])$$, f), '42501', NULL, f || '_needs_the_right_to_write')
  FROM unnest('{publish_many,publish_batch_now}'::text[]) f;
RESET ROLE;
SELECT * FROM finish();
ROLLBACK;
