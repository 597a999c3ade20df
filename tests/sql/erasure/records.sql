-- erase() removes exactly the selected records from the log, or nothing.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../transaction_helpers.sql
\ir ../tiering_helpers.sql
\ir ../erasure_helpers.sql
SELECT no_plan();
SET LOCAL jit = off;
SET LOCAL client_min_messages = error;
SELECT setseed(0.5), pgcursus.create_topic('plain', 2), pgcursus.create_topic('changes', 2, '{"cleanup.policy": "compact"}') \g /dev/null

-- Random appends, trims, housekeeping and erasures, each of which is compared with a condition on the view.
CREATE FUNCTION pg_temp.differences(_topic text) RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
  _log_id    CONSTANT bigint := (SELECT log_id FROM topic_definition(_topic));
  _key       text;
  _partition int;
  _offsets   bigint[];
  _since     timestamptz;
  _until     timestamptz;
  _ends      bigint[];
  _counts    bigint[];
BEGIN
  FOR _round IN 1 .. 25 LOOP
    PERFORM pg_temp.append(_topic, array_agg(format('v%s.%s', _round, i)), n % 2, _keys => array_agg('k' || nullif((random() * 9)::int, 0)))
       FROM generate_series(1, 6) n, generate_series(0, (n * _round) % 4) i GROUP BY n;
    PERFORM pg_temp.retain() WHERE _round % 3 = 0;
    PERFORM pg_temp.compacted(0.9) WHERE _round % 4 = 0;
    PERFORM trim_partition(_log_id, 0, _round) WHERE _round % 8 = 0 AND _topic = 'plain';
    _key := CASE WHEN _round % 3 <> 0 THEN 'k' || _round % 9 END;
    _partition := CASE WHEN _round % 2 = 0 THEN _round / 2 % 2 END;
    _offsets := CASE WHEN _round % 6 = 0 THEN ARRAY(SELECT partition_end(_log_id, _partition) - (random() * 12)::int FROM generate_series(1, 8)) END;
    SELECT min(appended_at), CASE WHEN _round % 2 = 0 THEN max(appended_at) END INTO _since, _until
      FROM (SELECT appended_at FROM records WHERE topic = _topic AND (_round % 6 = 3 OR _round % 10 = 0) ORDER BY 1 DESC LIMIT 5) r;
    CREATE TEMP TABLE before AS
    SELECT to_jsonb(r) AS record,
           ((_key IS NULL OR key_text = _key) AND (_partition IS NULL OR partition = _partition)
            AND (_offsets IS NULL OR "offset" = ANY (_offsets)) AND appended_at <@ tstzrange(_since, _until)) IS TRUE AS is_selected
      FROM records r WHERE topic = _topic;
    _ends := ARRAY[partition_end(_log_id, 0), partition_end(_log_id, 1)];
    EXECUTE format('SELECT array_agg(e.records) FROM unnest(''{t,f}''::boolean[]) p,'
                   ' erase($1, %s %s partition => $3, since => $5, until => $6, preview => p) e',
                   CASE WHEN _key IS NOT NULL THEN '$2,' END, CASE WHEN _offsets IS NOT NULL THEN 'offsets => $4,' END)
       INTO _counts USING _topic, _key, _partition, _offsets, coalesce(_since, '-infinity'), coalesce(_until, 'infinity');
    RETURN QUERY
    WITH after AS (SELECT to_jsonb(r) AS record FROM records r WHERE topic = _topic)
    SELECT format('round %s: %s', _round, d.*)
      FROM (SELECT record::text FROM (SELECT record FROM before WHERE NOT is_selected) b FULL JOIN after a USING (record)
             WHERE a.record IS NULL OR b.record IS NULL
             UNION ALL SELECT 'counts' FROM before HAVING count(*) FILTER (WHERE is_selected) <> ANY (_counts)
             UNION ALL SELECT 'ends' WHERE _ends <> ARRAY[partition_end(_log_id, 0), partition_end(_log_id, 1)]
             UNION ALL SELECT * FROM inconsistencies WHERE _round % 3 = 0) d;
    DROP TABLE before;
  END LOOP;
END
$$;
SELECT is_empty(format('SELECT pg_temp.differences(%L)', t), 'exactly_the_selected_records_go: ' || t) FROM unnest('{plain,changes}'::text[]) t;
SELECT cmp_ok((SELECT sum((details ->> 'records')::int) FROM audit_log WHERE operation = 'erase_records'), '>', 100::bigint,
              'the_audit_log_has_the_counts');

-- Rows below the log start offset, and compaction's index.
SELECT pg_temp.append('changes', '{old-secret,other}', _keys => '{ann-key,bob}'), pg_temp.append('changes', '{new-secret}', _keys => '{ann-key}'),
       pg_temp.fill('changes', 2), pg_temp.compacted(0.99), pg_temp.append('plain', '{old-secret}', _keys => '{ann-key}'),
       trim_partition(log_id, 0, -1) FROM topic_definition('plain') \g /dev/null
SELECT is(pg_temp.tables_with('ann-key'), 'latest_keys record_batches', 'the_key_is_stored');
SELECT is((erase('plain', 'ann-key'))::text, '(0,0,0)', 'trimmed_records_are_not_counted');
SELECT erase('changes', 'ann-key') \g /dev/null
SELECT is(pg_temp.tables_with('ann-key') || pg_temp.tables_with('-secret'), '', 'no_table_has_the_key_or_its_payloads');

-- The end of a partition, and a producer's retries.
SELECT pgcursus.create_topic('once', 1) \g /dev/null
CREATE TEMP VIEW sent AS
SELECT string_agg(pg_temp.outcome(pg_temp.append('once', '{a,b}', _producer => 'p', _epoch => 1, _first => 2 * n + 1, _last => 2 * n + 2,
                                                 _keys => ARRAY['x', CASE n WHEN 1 THEN 'y' ELSE 'x' END], _is_kafka_batch => true)), ', ')
  FROM generate_series(0, 2) n;
TABLE sent \g /dev/null
CREATE TEMP TABLE retried AS TABLE sent;
SELECT is((erase('once', 'x')).records, 5::bigint, 'whole_rows_and_parts_are_erased');
SELECT results_eq('TABLE sent', 'TABLE retried', 'retries_get_the_same_response');
SELECT is(ARRAY(SELECT "offset" || ':' || is_control FROM raw_records WHERE topic = 'once' ORDER BY 1), '{3:false,5:true}',
          'they_restore_nothing_and_a_marker_ends_the_partition');
SELECT is((pg_temp.append('once', '{c}', _producer => 'p', _epoch => 1, _first => 7, _last => 7)).base_offset, 6::bigint, 'the_producer_continues');

-- Transactions.
SELECT pgcursus.create_topic('atomic', 1), pg_temp.init('t') \g /dev/null
SELECT pg_temp.error_of(pg_temp.begin_of('t', 0)), pg_temp.add('t', 0, 'atomic', 0, 1, 'in-transaction', 'x'),
       pg_temp.add('t', 0, 'atomic', 0, 2, 'stays', 'y'), pg_temp.append('atomic', '{later}', _keys => '{z}') \g /dev/null
SELECT throws_like(format($$SELECT erase('atomic', 'x', preview => %L)$$, p), '%offset 0 of partition 0 is in an open transaction%',
                   'an_open_transaction_is_refused') FROM unnest('{t,f}'::boolean[]) p;
SELECT is((erase('atomic', 'z')).records, 1::bigint, 'unless_it_has_no_match');
SELECT pg_temp.finish('t', 0, true) \g /dev/null
SELECT erase('atomic', 'x') \g /dev/null
SELECT is(ARRAY(SELECT payload_text || ':' || transaction_state FROM records('atomic')), '{stays:committed}', 'the_transaction_keeps_its_outcome');

-- Packed rows with the records (k, v) and (j, w). The second row is compressed with zstd, which SQL cannot read.
SELECT pgcursus.create_topic('packed', 1, '{"pgcursus.storage.format": "packed"}') \g /dev/null
CREATE FUNCTION pg_temp.append_packed(_compression int) RETURNS void LANGUAGE sql AS $$
  SELECT append(t.log_id, NULL, 0, 2, 18, _timestamps => '{1000}', _timestamp_starts => '{0}', _compression => _compression,
                _packed => '\x10000000026b02760010000002026a027700')
    FROM topic_definition('packed') t
$$;
SELECT pg_temp.append_packed(0), pg_temp.append_packed(4), pg_temp.append_packed(0), pg_temp.retain() \g /dev/null
SELECT throws_like(format($$SELECT erase('packed', %s)$$, a), '%offsets 2 to 3 of partition 0 are in a packed batch%', a || ' is refused')
  FROM unnest(ARRAY[$$'k'$$, $$offsets => '{0,2}'$$]) a;
SELECT is((erase('packed', offsets => '{2,3}')).records, 2::bigint, 'the_whole_batch_can_be_erased');
SELECT trim_partition(log_id, 0, 1), erase('packed', 'k') FROM topic_definition('packed') \g /dev/null
SELECT is(ARRAY(SELECT concat("offset", key_text, payload_text, extract(epoch FROM "timestamp")::int) FROM records('packed')), '{1jw1,5jw1}',
          'a_readable_batch_keeps_its_other_records');
SELECT is_empty('SELECT FROM record_batches WHERE packed IS NOT NULL', 'and_loses_the_bytes_of_trimmed_ones');

-- Tiered storage.
SELECT pg_temp.check_store(), pg_temp.check_store(), pg_temp.make_tiered('tiered', 3, '{"local.retention.bytes": 200}'), pg_temp.tier(),
       pg_temp.append('tiered', '{recent}', _keys => '{x}') \g /dev/null
CREATE FUNCTION pg_temp.message_of(_statement text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE _statement;
  RETURN NULL;
EXCEPTION WHEN object_not_in_prerequisite_state THEN
  RETURN SQLERRM;
END
$$;
SELECT matches(pg_temp.message_of(format($$SELECT erase('tiered', %s)$$, a)), 'tiered storage may have.* offsets from 4 on', a || ' is refused')
  FROM unnest(ARRAY[$$'x'$$, $$offsets => '{0}'$$, $$offsets => '{3,6}'$$, 'until => now()']) a;
SELECT is((erase('tiered', 'x', since => substring(pg_temp.message_of($$SELECT erase('tiered', 'x')$$) FROM 'since (.*)')::timestamptz)).records,
          1::bigint, 'the_time_in_the_message_works');
SELECT pg_temp.make_tiered('uploading', 3, '{}'), pg_temp.retain() \g /dev/null
SELECT pg_temp.begin_transfer() FROM generate_series(1, 2) \g /dev/null
SELECT throws_like($$SELECT erase('uploading', offsets => '{0}')$$, '%tiered storage may have%', 'a_running_upload_is_refused');

-- Arguments and rights.
SELECT throws_ok(format($$SELECT erase('plain'%s)$$, a), '22023', NULL, a || ' is rejected')
  FROM unnest(ARRAY['', ', key => NULL::text', ', partition => 0', $$, offsets => '{1}'$$, $$, 'k', partition => 2$$,
                    ', partition => 0, offsets => ARRAY[1, NULL]', $$, partition => 0, offsets => '{-1}'$$, $$, 'k', preview => NULL$$,
                    ', key => NULL, until => now()', ', key => NULL::int, until => now()', ', since => NULL, until => now()',
                    $$, 'k', until => NULL$$,
                    $$, since => 'tomorrow', until => 'today'$$]) a;
SELECT throws_ok($$SELECT erase('missing', 'k')$$, '42704', NULL, 'an_unknown_topic_is_rejected');
CREATE ROLE erasing_writer IN ROLE pgcursus_reader, pgcursus_writer;
CREATE ROLE erasing_officer IN ROLE pgcursus_writer;
GRANT EXECUTE ON FUNCTION pgcursus.erase TO erasing_officer;
SELECT add_acl_entry('topic', 'once', 'User:*', 'read'), add_acl_entry('topic', 'atomic', 'User:role:erasing_officer', 'delete') \g /dev/null
SET LOCAL ROLE erasing_writer;
SELECT throws_ok(q, '42501', NULL, 'a_writer_is_denied') FROM unnest(ARRAY[
  $$SELECT erase('plain', 'k', preview => true)$$, $$SELECT erase_as(caller_ticket(), 'plain', 'k', true, NULL, NULL, NULL, NULL, false)$$]) q;
SET LOCAL ROLE erasing_officer;
SELECT lives_ok($$SELECT erase('plain', 7), erase('atomic', 'k')$$, 'a_grant_delegates_it');
SELECT throws_ok($$SELECT erase('once', 'y')$$, '42501', NULL, 'within_the_acls');
RESET ROLE;
SELECT is_empty('TABLE inconsistencies', 'all_is_consistent');
SELECT * FROM finish();
ROLLBACK;
