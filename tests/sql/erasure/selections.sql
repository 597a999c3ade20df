-- erase() has one selection for its preview, its changes and its counts, and that covers every place where a record can be.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
\ir ../retention_helpers.sql
\ir ../erasure_helpers.sql
SELECT no_plan();
SET LOCAL jit = off;
SET LOCAL client_min_messages = error;
SELECT setseed(0.25) \g /dev/null

-- Gives a topic random records in every state. A payload is a marker that only that record and its copies have.
CREATE TEMP SEQUENCE markers;
CREATE FUNCTION pg_temp.fill_randomly(_topic text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  _log_id CONSTANT bigint := (SELECT log_id FROM topic_definition(_topic));
BEGIN
  PERFORM configure_queue(_topic, topic => _topic);
  FOR _step IN 1 .. 5 LOOP
    PERFORM publish(_topic, chr(97 + (random() * 2)::int), CASE WHEN random() < 0.85 THEN 'zzz' || nextval('markers') END,
                    idempotency_key => CASE WHEN random() < 0.3 THEN (random() * 2)::int::text END,
                    deliver_at => CASE WHEN random() < 0.2 THEN now() + random() * interval '2 days' END)
       FROM generate_series(1, 6);
    EXIT WHEN _step = 5;  -- these stay in the outbox
    PERFORM relay_outbox(), pg_temp.wait();
    PERFORM CASE (random() * 3)::int WHEN 0 THEN acknowledge(t.receipt)::text WHEN 1 THEN reject(t.receipt, text_of(t.payload))::text
                                     WHEN 2 THEN postpone(t.receipt, '30 days')::text END
       FROM take(_topic, _topic, 5) t;
    IF _step = 2 THEN
      PERFORM relay_outbox(), redrive(_topic, _topic), keep_jobs(g.group_id, _log_id, 0, 100, '-infinity')
         FROM group_definitions g WHERE g.name = _topic;
      PERFORM set_log_start(_log_id, 0, e, e) FROM partition_end(_log_id, 0) e;
    END IF;
  END LOOP;
END
$$;

-- Erases a selection and undoes that. Returns the counts of its preview and its own, and the markers that have stayed.
CREATE FUNCTION pg_temp.try(_topic text, _selection text, OUT preview bigint[], OUT counts bigint[], OUT stayed text[]) LANGUAGE plpgsql AS $$
DECLARE
  _query CONSTANT text := format('SELECT ARRAY[records, delayed, dead_letters] FROM erase(%L, %s, preview => $1)', _topic, _selection);
BEGIN
  EXECUTE _query INTO preview USING true;
  EXECUTE _query INTO counts USING false;
  stayed := ARRAY(SELECT DISTINCT text_of(p) FROM (
    SELECT unnest(payloads) FROM record_batches UNION SELECT payload FROM outbox_records UNION SELECT payload FROM delayed_records
     UNION SELECT payload FROM job_copies UNION SELECT payload FROM queue_deliveries) s (p) WHERE p <> '');
  RAISE no_data_found;
EXCEPTION WHEN no_data_found THEN
  RETURN;
END
$$;

CREATE TEMP TABLE topics_to_try (topic, settings) AS VALUES ('one', '{}'::jsonb), ('two', '{}'), ('compacted', '{"cleanup.policy": "compact"}');
CREATE TEMP TABLE results (topic text, key text, partition int, period tstzrange, preview bigint[], counts bigint[], stayed text[]);
DO $$
DECLARE
  _topic  record;
  _middle timestamptz;
BEGIN
  FOR _topic IN TABLE topics_to_try LOOP
    PERFORM pgcursus.create_topic(_topic.topic, 1 + (_topic.topic = 'two')::int, _topic.settings), pg_temp.fill_randomly(_topic.topic);
    _middle := (SELECT max(appended_at) FROM records WHERE topic = _topic.topic);
    INSERT INTO results
    SELECT _topic.topic, k.key, p.partition, t.period, r.*
      FROM unnest(ARRAY['a', NULL]) AS k (key), unnest(ARRAY[0, NULL]) AS p (partition),
           unnest(ARRAY[tstzrange('2000-01-01', 'infinity'), tstzrange(_middle, 'infinity'), tstzrange('2000-01-01', _middle),
                        tstzrange(_middle, now() + interval '1 day'), tstzrange('-infinity', 'infinity')]) AS t (period),
           pg_temp.try(_topic.topic, concat_ws(', ', 'key => ' || quote_literal(k.key), 'partition => ' || p.partition,
                                               format('since => %L, until => %L', lower(t.period), upper(t.period)))) r
     WHERE k.key IS NOT NULL OR lower(t.period) > '-infinity';
    PERFORM erase(_topic.topic, since => '2000-01-01');
  END LOOP;
END
$$;
SELECT is_empty('SELECT topic, key, partition, period, preview, counts FROM results WHERE preview <> counts', 'a_preview_has_the_counts_of_its_erasure');
SELECT is_empty($$SELECT w.topic, w.key, w.partition, w.period, w.counts, n.key, n.partition, n.period, n.counts
                    FROM results w
                    JOIN results n ON n.topic = w.topic AND (w.key IS NULL OR w.key = n.key) AND (w.partition IS NULL OR w.partition = n.partition)
                                  AND w.period @> n.period
                   WHERE NOT w.stayed <@ n.stayed OR w.counts[1] < n.counts[1] OR w.counts[2] < n.counts[2] OR w.counts[3] < n.counts[3]$$,
                'no_selection_erases_less_than_one_that_it_contains');
SELECT is((SELECT ARRAY[bool_or(counts[1] > 0), bool_or(counts[2] > 0), bool_or(counts[3] > 0)] FROM results WHERE key IS NULL), '{t,t,t}',
          'a_time_selects_records_delayed_records_and_dead_letters');
SELECT is(pg_temp.tables_with('zzz'), '', 'the_widest_selection_leaves_no_copy');

-- Records that are not, or no longer, in the log.
SELECT pgcursus.create_topic('t', 1), configure_queue('q', topic => 't'), publish_now('t', 'ann', 'renew') \g /dev/null
SELECT postpone(receipt, '30 days') FROM take('q', 't') \g /dev/null
SELECT keep_jobs(g.group_id, t.log_id, 0, 1, '-infinity'), set_log_start(t.log_id, 0, 1, 1) FROM group_definitions g, topic_definition('t') t WHERE g.name = 'q' \g /dev/null
SELECT is(ARRAY[erase('t', 'ann', preview => true)::text, erase('t', 'ann')::text], '{"(1,0,0)","(1,0,0)"}', 'a_job_that_has_outlived_its_record_is_counted');
SELECT publish('t', 'old', 'reminder', deliver_at => now() + interval '1 day') \g /dev/null
UPDATE delayed_records SET staged_at = now() - interval '30 days';
SELECT publish('t', 'new', 'reminder', deliver_at => now() + interval '1 day'), publish('t', 'new', 'wrong') \g /dev/null
SELECT is(erase('t', since => now() - interval '1 hour')::text, '(1,1,0)', 'a_time_selects_what_is_pending_or_delayed');
SELECT is((SELECT string_agg(key_text, ' ') FROM delayed WHERE topic = 't'), 'old', 'but_no_reminder_that_was_published_earlier');

-- Tombstones.
SELECT pgcursus.create_topic('c', 1, '{"cleanup.policy": "compact"}'), configure_queue('copy', topic => 'c') \g /dev/null
SELECT publish_batch_now('c', ARRAY['ann', 'bob', 'ann', 'eve'], ARRAY['zzz', 'b', NULL, 'e'], metadata => ARRAY['zzz', 'm', 'zzz', NULL],
                         headers => ARRAY['{"h": "zzz"}', '{"h": "b"}', '{"h": "zzz"}', NULL]::jsonb[]) \g /dev/null
SELECT pg_temp.compacted(0.0), count(*) FROM take('copy', 'c') \g /dev/null
SELECT publish('c', 'ann', NULL::text, headers => '{"h": "zzz"}') \g /dev/null
SELECT is((erase('c', 'ann', preview => true)).records, (erase('c', 'ann')).records, 'the_preview_keeps_tombstones_too');
SELECT is((SELECT string_agg(concat_ws(':', key_text, payload_text, headers ->> 'h', metadata), ' ' ORDER BY "offset") FROM records('c')),
          'bob:b:b:m ann eve:e ann', 'the_tombstones_of_a_key_stay_without_headers_and_metadata');
SELECT is(pg_temp.tables_with('zzz'), '', 'also_in_a_queue');
SELECT is((SELECT count(*) FROM take('copy', 'c', 10) WHERE payload IS NULL), 2::bigint, 'which_still_delivers_them');
SELECT is_empty('TABLE inconsistencies', 'the_sizes_stay_right');
SELECT is((erase('c', offsets => '{2}')).records, 1::bigint, 'an_offset_erases_a_tombstone_at_once');

-- The error of a sink.
SELECT publish_batch_now('t', ARRAY['ann', 'bob'], ARRAY['ann@example.com', 'b']) \g /dev/null
INSERT INTO connector_definitions (name, config, state, error)
SELECT key_text, '{}', 'failed', format('topic "t", partition 0, offset %s: invalid input "%s"', "offset", payload_text) FROM records('t');
SELECT erase('t', 'ann') \g /dev/null
SELECT is(pg_temp.tables_with('example.com'), '', 'a_sink_keeps_no_error_that_quotes_an_erased_record');
SELECT alike((SELECT error FROM connector_definitions WHERE name = 'bob'), '%invalid input "b"', 'another_error_stays');

-- A key with a schema. Version 2 differs in its ID, and version 3 adds a field.
INSERT INTO schema_texts (schema_id, schema_type, fingerprint, schema_text, guid, description)
SELECT n, 'AVRO', '', '{"fields": [{"name": "id"}, {"name": "region", "default": "eu"}]}', n,
       format('{"nodes": [{"kind": "record", "first": 1, "count": %s}, {"kind": "string", "name": "id"}, {"kind": "string", "name": "region"}]}',
              1 + (n = 3)::int)::jsonb
  FROM generate_series(1, 4) n;
INSERT INTO subject_versions (subject, version, schema_id) VALUES ('k-key', 1, 1), ('k-key', 2, 2), ('k-key', 3, 3), ('other', 1, 4);
SELECT pgcursus.create_topic('k', 3) \g /dev/null
SELECT publish('k', decode('00', 'hex') || int4send(v.id) || v.data::bytea, v.name, deliver_at => v.due::timestamptz)
  FROM (VALUES (1, '\006ann', 'one', NULL), (2, '\006ann', 'two', '3000-01-01'), (3, '\006ann\004eu', 'three', NULL),
               (3, '\006ann\004us', 'other region', NULL), (2, '\006bob', 'bob', NULL), (4, '\006ann', 'other subject', NULL),
               (1, '\377', 'undecodable', NULL)) v (id, data, name, due) \g /dev/null
SELECT is(erase('k', '{"id":"ann"}', preview => true)::text, '(2,1,0)', 'the_json_of_a_key_selects_all_its_versions');
SELECT relay_outbox() \g /dev/null
SELECT is(erase('k', '\x000000000106616e6e'::bytea)::text, '(2,1,0)', 'so_do_the_bytes_of_one_version');
SELECT bag_eq($$SELECT payload_text FROM records('k')$$, ARRAY['other region', 'bob', 'other subject', 'undecodable'], 'other_keys_stay');
SELECT * FROM finish();
ROLLBACK;
