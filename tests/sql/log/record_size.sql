-- The size of a record counts every column. An imported record may have any number of headers.
-- pytest: gate
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
SELECT no_plan();
\o /dev/null
SELECT pg_temp.create_topic(t, 1) FROM unnest('{new,large,empty,jobs}'::text[]) t;
CREATE FUNCTION pg_temp.log(_topic text) RETURNS bigint RETURN (SELECT log_id FROM topic_definitions WHERE name = _topic);
-- Appends a record with the key k and the payload v, without the rules for records, as an import does.
CREATE FUNCTION pg_temp.append_unchecked(_topic text, _headers bytea) RETURNS void LANGUAGE sql AS $$
  SELECT append(pg_temp.log(_topic), NULL, 0, 1, NULL, _payloads => '{v}', _keys => '{k}', _headers => ARRAY[_headers]);
$$;
CREATE FUNCTION pg_temp.empty_headers(_count int) RETURNS bytea RETURN int4send(_count) || decode(repeat('00', 8 * _count), 'hex');
CREATE FUNCTION pg_temp.fetched(_topic text, _max_bytes int) RETURNS bigint
RETURN (SELECT count(base_offset) FROM fetch_batches(pg_temp.log(_topic), 0, 0, 1000000000, _max_bytes));
SELECT header_block(jsonb_build_object('h', repeat('x', 999987))) AS megabyte \gset

SELECT publish_now('new', 'k', 'v', event_type => 'et', metadata => 'meta', headers => '{"h": "1"}');
SELECT publish('new', 'k', 'v', event_type => 'et', metadata => 'meta', headers => '{"h": "1"}'), pg_temp.relay();
SELECT append(pg_temp.log('new'), NULL, 0, 2, NULL, _payloads => '{a,NULL}', _event_ids => '{id,NULL}',
              _payload_digests => '{NULL,digest}', _producer_ids => ARRAY[repeat('p', 64), repeat('p', 65)]);
SELECT pg_temp.append_unchecked('large', :'megabyte') FROM generate_series(1, 5);
SELECT append(pg_temp.log('empty'), NULL, 0, 10000, NULL, _payloads => array_fill(''::bytea, '{10000}')) FROM generate_series(1, 20);
\o

SELECT results_eq($$SELECT byte_count FROM record_batches WHERE log_id = pg_temp.log('new') ORDER BY base_offset$$,
                  'VALUES (22), (22), (74)', 'every_column_counts');
SELECT is((SELECT count(*) FROM consume('g', 'new', max_bytes => 43)), 1::bigint, 'also_for_consume');
SELECT is((SELECT count(*) FROM take('q', 'new', 10, max_bytes => 43)), 1::bigint, 'and_for_take');
SELECT is(pg_temp.fetched('large', 2500000), 2::bigint, 'a_fetch_counts_the_headers');
SELECT is((SELECT count(*) FROM take('q', 'large', 10, max_bytes => 2500000)), 2::bigint, 'so_does_a_queue');
SELECT is((SELECT count(page_offset) FROM choose_page_rows('large', 0, 'earliest', NULL, false, 100)), 3::bigint, 'and_the_console');
SELECT cmp_ok(pg_temp.fetched('empty', 1000000), '<', 20::bigint, 'a_fetch_of_empty_records_is_bounded');

SELECT lives_ok($$SELECT publish('new', 'k', 'v', headers => jsonb_object_agg(n, n)) FROM generate_series(1, 1024) n$$,
                'a_record_may_have_1024_headers');
SELECT throws_like($$SELECT publish('new', 'k', 'v', headers => jsonb_object_agg(n, n)) FROM generate_series(1, 1025) n$$,
                   '%too many headers (headers 1025, limit 1024)', 'but_no_more');

\o /dev/null
SELECT pg_temp.append_unchecked('jobs', pg_temp.empty_headers(n)) FROM unnest('{1,2000000,16385,16384,2}'::int[]) n;
CREATE TEMP TABLE taken AS SELECT t."offset" FROM generate_series(1, 6) n, take('q', 'jobs', n / n) t;
SELECT pg_temp.relay();
\o
SELECT results_eq($$SELECT headers FROM read('jobs', 0, 1, 3)$$,
                  $$VALUES ('{"pgcursus-undecoded-headers": null}'::jsonb), ('{"pgcursus-undecoded-headers": null}'), ('{"": ""}')$$,
                  'too_many_headers_are_not_decoded');
SELECT results_eq('SELECT * FROM taken ORDER BY 1', 'VALUES (0::bigint), (3), (4)', 'such_a_job_does_not_stop_its_queue');
SELECT results_eq($$SELECT "offset", error FROM dead_letters ORDER BY 1$$,
                  $$SELECT n, 'the job has too many headers to be decoded' FROM generate_series(1::bigint, 2) n$$,
                  'it_becomes_a_dead_letter');
SELECT is((SELECT count(*) FROM stored_records(pg_temp.log('jobs.dlq'), 0, '{[0,2)}')
            WHERE position(pg_temp.empty_headers(16385) IN headers) > 0), 1::bigint, 'which_keeps_the_headers');

SELECT repeat('aä€😀', 150000) AS large \gset
SELECT ok(text_of(convert_to(:'large', 'UTF8')) = :'large', 'text_of_accepts_characters_across_its_pieces');
SELECT is(text_of(convert_to(:'large', 'UTF8') || bad), NULL, 'but_not_' || bad::text) FROM unnest('{\\x00,\\x80,\\xf09f98}'::bytea[]) bad;
SELECT is(jsonb_array_length(json_of(('[' || repeat('0,', 1100000) || '0]')::bytea)), 1100001, 'json_of_accepts_a_large_value');
SELECT is(json_of(('[' || repeat('0,', 2000000) || '0]')::bytea), NULL, 'but_not_any_number_of_elements');
SELECT * FROM finish();
ROLLBACK;
