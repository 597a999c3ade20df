-- Reading records as text and JSON and by time; notifications of new records.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 1) \g /dev/null
SELECT append(log_id, NULL, 0, 1, NULL, _keys => array_of(v.key), _payloads => ARRAY[v.payload], _event_types => '{e}',
              _headers => ARRAY[header_block('{"a": "b"}')])
  FROM topic_definition('t'),
       (VALUES (1, 'k'::bytea, '{"id": 7}'::bytea), (2, '\xff', 'plain'), (3, NULL, '\x00ff'), (4, '', 'null'), (5, 'k', NULL),
               (6, NULL, '"\\u0000"'), (7, NULL, convert_to(repeat('[', 100000), 'UTF8')), (8, NULL, '1e999999'))
       AS v (n, key, payload) ORDER BY v.n \g /dev/null
SELECT results_eq(
  $$SELECT "offset", key, left(payload, 9), left(encode(raw, 'escape'), 9) FROM read_text('t', 0)$$,
  $$VALUES (0::bigint, 'k', '{"id": 7}', NULL), (1, '\xff', 'plain', NULL), (2, NULL, NULL, '\000\377'), (3, '', 'null', NULL),
           (4, 'k', NULL, NULL), (5, NULL, E'"\\u0000"', NULL), (6, NULL, '[[[[[[[[[', NULL), (7, NULL, '1e999999', NULL)$$,
  'non_text_values_are_in_raw');
SELECT results_eq(
  $$SELECT "offset", payload, left(encode(raw, 'escape'), 3) FROM read_json('t', 0) WHERE "offset" <> 2$$,
  $$VALUES (0::bigint, '{"id": 7}'::jsonb, NULL), (1, NULL, 'pla'), (3, 'null', NULL), (4, NULL, NULL), (5, NULL, E'"\\\\'),
           (6, NULL, '[[['), (7, NULL, '1e9')$$, 'non_json_values_are_in_raw');
SELECT results_eq($$SELECT payload_text, payload_json, batch_offset FROM records WHERE topic = 't' AND "offset" < 3$$,
                  $$VALUES ('{"id": 7}', '{"id": 7}'::jsonb, 0::bigint), ('plain', NULL, 1), (NULL, NULL, 2)$$,
                  'the_view_shows_both');
SELECT is((SELECT (r.event_type, r.headers)::text FROM read_json('t', 0, 7, 1) r), '(e,"{""a"": ""b""}")', 'type_and_headers_come_along');

-- A record an hour, the last one now.
UPDATE record_batches SET appended_at = now() - (7 - base_offset) * interval '1 hour';
SELECT is(offset_at('t', 0, now() - h * interval '1 hour'), o::bigint, 'offset_at_' || n)
  FROM (VALUES (9.0, 0, 'a_time_before_all'), (2.5, 5, 'between_records'), (2.0, 5, 'that_of_a_record'), (-1.0, 8, 'to_come')) AS v (h, o, n);
SELECT is((SELECT array_agg(r."offset") FROM read_text('t', 0, max_records => 2, since => now() - interval '3 hours') r), '{4,5}',
          'reading_from_a_time');
SELECT is((SELECT array_agg(r."offset") FROM records r WHERE r.topic = 't' AND r.partition = 0
                                                         AND r.batch_offset >= offset_at('t', 0, now() - interval '1 hour')), '{6,7}',
          'the_view_can_be_read_from_a_time');
SELECT bag_eq($$SELECT to_jsonb(r) FROM records('t') r$$, $$SELECT to_jsonb(r) - 'batch_offset' FROM records r$$,
              'the_function_has_the_rows_of_the_view');
SELECT is((SELECT array_agg(r."offset") FROM records('t', since => now() - interval '1 hour') r), '{6,7}', 'from_a_time_on');
SELECT is((SELECT array_agg(r."offset") FROM records('t', 0, 3, max_records => 2) r), '{3,4}', 'reading_from_an_offset');
SELECT is((SELECT count(*) FROM records('t', from_offset => 99)), 0::bigint, 'nothing_is_returned_past_the_end');
SELECT throws_ok(r.statement, r.state::char(5), NULL, r.name)
  FROM (VALUES ($$SELECT offset_at('nope', 0, now())$$, '42704', 'an_unknown_topic_is_rejected'),
               ($$SELECT offset_at('t', 1, now())$$, '22023', 'an_unknown_partition_is_rejected'),
               ($$SELECT offset_at('t', NULL, now())$$, '22023', 'a_null_partition_is_rejected'),
               ($$SELECT offset_at('t', 0, NULL)$$, '22023', 'a_null_time_is_rejected'),
               ($$SELECT read_json('t', 0, 9)$$, '22023', 'an_offset_beyond_the_end_is_rejected')) AS r (statement, state, name);

SELECT is((SELECT t.bytes FROM topics t WHERE t.topic = 't'), (SELECT sum(b.byte_count) FROM record_batches b), 'topics_shows_bytes');
SELECT pg_temp.run_steps('retain_logs(1, -1, 1000, 3600000)') \g /dev/null
SELECT pg_temp.append('t', '{abc}') \g /dev/null
SELECT is((SELECT t.bytes FROM topics t WHERE t.topic = 't'),
          (SELECT sum(b.byte_count) FROM record_batches b JOIN partition_states p USING (log_id, partition)
            WHERE b.base_offset >= p.earliest_offset), 'topics_shows_bytes_that_retention_has_measured');

-- A notification is sent when the topic has a listener and its end offset has advanced.
SELECT is((SELECT w::text FROM wake_listeners() w), '(0,f)', 'there_are_no_listeners');
SELECT matches(listen('t'), '^pgcursus_[0-9a-f]{32}$', 'listening_to_a_topic');
SELECT is((SELECT done FROM wake_listeners()), 1::bigint, 'a_new_listener_is_notified_once');
SELECT is((SELECT done FROM wake_listeners()), 0::bigint, 'a_listener_is_not_notified_again');
SELECT pg_temp.append('t', '{abc}'), pg_temp.append('t', '{abc}') \g /dev/null
SELECT is((SELECT done FROM wake_listeners()), 1::bigint, 'several_appends_make_one_notification');
SELECT throws_ok($$SELECT listen('nope')$$, '42704', NULL, 'the_topic_must_exist');
SELECT pg_advisory_unlock_all() \g /dev/null
SELECT * FROM finish();
ROLLBACK;
