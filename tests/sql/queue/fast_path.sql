-- The fast paths of take() and acknowledge() have the same effect as the general ones.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
SELECT no_plan();
SET client_min_messages = error;
SELECT pg_temp.create_topic('t', 1) \g /dev/null
SELECT log_id AS log FROM topic_definition('t') \gset

-- Five rows of 12 records. The first has moved out of the newest storage table, and the third has gaps.
SELECT pgcursus.publish_batch_now('t', array_agg('k' || n), array_agg('payload ' || n), event_types => array_agg('e' || n),
                                  metadata => array_agg('m' || n), headers => array_agg(jsonb_build_object('h', n::text)),
                                  created_at => array_agg(to_timestamp(n)))
  FROM generate_series(0, 59) n GROUP BY n / 12 ORDER BY n / 12 \g /dev/null
WITH moved AS (DELETE FROM newest_batches WHERE log_id = :log AND base_offset = 0 RETURNING *)
INSERT INTO record_batches SELECT * FROM moved;
UPDATE newest_batches
   SET record_count = 5, offset_deltas = '{1,2,5,9,10}', keys = keys[:5], payloads = payloads[:5], timestamps = NULL,
       event_types = NULL, metadata = NULL, headers = NULL
 WHERE log_id = :log AND base_offset = 24;

-- Keeps the windows open, however slow the machine is.
CREATE FUNCTION pg_temp.prolong() RETURNS void LANGUAGE sql AS $$
  UPDATE queue_positions SET window_until = 'infinity' WHERE window_until < 'infinity'
$$;
-- Takes all records, _size at a time. A limit on leased records disables the fast path.
CREATE TEMP TABLE had (LIKE pgcursus.queued_record, n serial);
CREATE FUNCTION pg_temp.drain(_group text, _size int, _bytes bigint, _configs jsonb) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO group_configs VALUES (_group, _configs);
  DELETE FROM had;
  LOOP
    INSERT INTO had SELECT * FROM pgcursus.take(_group, 't', _size, '1 h', _bytes);
    EXIT WHEN NOT FOUND;
    PERFORM pg_temp.prolong();
  END LOOP;
  RETURN (SELECT array_agg((h."offset", h.key, h.payload, h."timestamp", h.event_type, h.metadata, h.headers) ORDER BY h.n)
            FROM had h);
END
$$;
SELECT array_agg((r."offset", r.key, r.payload, r."timestamp", r.event_type, r.metadata, r.headers) ORDER BY r."offset")::text
       AS expected FROM pgcursus.records r WHERE r.topic = 't' \gset
CREATE TEMP TABLE cases AS
SELECT size, bytes, size || '_in_' || bytes AS name FROM unnest('{1,5,100}'::int[]) size, unnest('{30,2000000}'::int[]) bytes;

SELECT is(pg_temp.drain('fast' || name, size, bytes, '{}'), :'expected', 'take_returns_the_log_' || name) FROM cases;
SELECT is(pg_temp.drain('general' || name, size, bytes, '{"share.partition.max.record.locks": "1000"}'), :'expected',
          'the_general_path_returns_the_log_' || name) FROM cases;

CREATE FUNCTION pg_temp.prefetches(_group text, _configs jsonb) RETURNS boolean LANGUAGE sql AS $$
  INSERT INTO group_configs VALUES (_group, _configs);
  SELECT FROM pgcursus.take(_group, 't');
  SELECT EXISTS (SELECT FROM queue_positions JOIN group_definitions g USING (group_id) WHERE g.name = _group AND window_until IS NOT NULL)
$$;
SELECT is(pg_temp.prefetches('unknown', '{"share.new.option": "1"}'), false, 'an_unknown_config_disables_windows');
SELECT is(pg_temp.prefetches('once', '{"share.delivery.count.limit": "1"}'), false, 'a_single_attempt_disables_windows');
SELECT is(pg_temp.prefetches('dirty', '{"share.isolation.level": "read_uncommitted"}'), false, 'read_uncommitted_disables_windows');
SELECT is(ARRAY(SELECT r.name
                  FROM group_config_rules() r
                 WHERE CASE WHEN r.name LIKE 'share.%'
                            THEN NOT pg_temp.prefetches(r.name, jsonb_build_object(r.name, r.initial) || '{"share.auto.offset.reset": "earliest"}')
                       END),
          '{share.partition.max.record.locks}', 'windows_support_the_defaults_of_the_other_configs');

-- With a window open
SELECT pg_temp.create_topic('w', 1) \g /dev/null
SELECT pg_temp.publish('w', string_agg('j' || n, ' ')), relay_outbox() FROM generate_series(0, 59) n \g /dev/null
SELECT pg_temp.take('g', 'w', 1), pg_temp.prolong() \g /dev/null
SELECT group_id AS g FROM group_definitions WHERE name = 'g' \gset
SELECT max(version) AS version FROM queue_positions WHERE group_id = :g \gset
SELECT is(pg_temp.take('g', 'w', 3), 'j1 j2 j3', 'prefetched_jobs_are_delivered_in_order');
SELECT is((SELECT max(version) FROM queue_positions WHERE group_id = :g), :version::bigint, 'that_does_not_write_the_position');
SELECT is((SELECT (waiting, taken)::text FROM queues WHERE "group" = 'g'), '(56,4)', 'prefetched_jobs_count_as_waiting');
SELECT retry(pg_temp.receipt('g', 'j0'), '0') \g /dev/null
SELECT is(pg_temp.take('g', 'w', 2), 'j0 j4', 'a_redelivery_precedes_them');
SELECT cancel_job('g', 'w', pg_temp.id('j5')), pg_temp.delete_records('w', 7), pg_temp.prolong() \g /dev/null
SELECT is(pg_temp.take('g', 'w', 1), 'j7', 'cancelled_and_deleted_jobs_are_not_delivered');
SELECT configure_queue('g', paused => true) \g /dev/null
SELECT is(pg_temp.take('g', 'w', 1), '', 'a_pause_applies_at_once');
SELECT configure_queue('g', paused => false) \g /dev/null
SELECT is((SELECT uses_windows FROM queue_policy('g')), true, 'a_resumed_queue_uses_windows_again');
SELECT count(*), advance_clock('2 ms') FROM take('g', 'w', 1, '1 ms') \g /dev/null
SELECT is(pg_temp.take('g', 'w', 1), 'j8', 'a_shorter_lease_expires_in_time');
SELECT is((SELECT (first_offset, last_offset)::text
             FROM queue_worker_acquire('g', 'abc', ARRAY[(SELECT log_id FROM topic_definition('w'))], '{0}', 3, 9999, false, 0, 0)),
          '(9,11)', 'the_clients_of_brokers_receive_prefetched_jobs');

SELECT array_agg(receipt) AS jobs FROM take('g', 'w', 3) \gset
CREATE FUNCTION pg_temp.left_over(_receipts text[]) RETURNS int LANGUAGE sql AS $$
  SELECT coalesce(cardinality(accept_deliveries(NULL, _receipts)), 0)
$$;
SELECT is(pg_temp.left_over(regexp_replace(:'jobs', '[0-9a-f]{32}', 'abc', 'g')::text[]), 3, 'another_holder_cannot_accept_a_delivery');
SELECT is(pg_temp.left_over(regexp_replace(:'jobs', '13-[0-9a-f]{32}', '13-abc')::text[]), 3, 'every_receipt_is_checked');
SELECT is(pg_temp.left_over(ARRAY(SELECT format_receipt(:g, log_id, 0, n, 'abc') FROM topic_definition('w'), generate_series(9, 10) n)),
          0, 'the_fast_path_accepts_some_jobs_of_a_delivery');
SELECT is(pg_temp.left_over(ARRAY(SELECT receipt FROM take('range', 't', 100) LIMIT 2)), 2, 'part_of_a_row_needs_the_general_path');

CREATE ROLE fast_path_worker IN ROLE pgcursus_reader, pgcursus_writer;
UPDATE topic_definitions SET auth_policy = 'deny_read' WHERE name = 'w';
SET ROLE fast_path_worker;
SELECT throws_ok(format('SELECT pgcursus.acknowledge(VARIADIC %L)', :'jobs'), '42501', NULL, 'acknowledging_needs_read_access');
SELECT throws_ok($$SELECT pgcursus.take('g', 'w')$$, '42501', NULL, 'taking_needs_read_access');
RESET ROLE;
UPDATE topic_definitions SET auth_policy = 'open' WHERE name = 'w';
SELECT add_acl_entries('{group}', '{g}', '{literal}', '{User:ann}', '{*}', '{read}', '{allow}') \g /dev/null
SET ROLE fast_path_worker;
SELECT throws_ok(format('SELECT pgcursus.acknowledge(VARIADIC %L)', :'jobs'), '42501', NULL, 'acknowledging_needs_the_group');
SELECT throws_ok($$SELECT pgcursus.take('g', 'w')$$, '42501', NULL, 'taking_needs_the_group');
RESET ROLE;
DELETE FROM acl_entries;
REVOKE pgcursus_reader FROM fast_path_worker;
SET ROLE fast_path_worker;
SELECT throws_ok($$SELECT pgcursus.take('g', 'w')$$, '42501', NULL, 'taking_needs_the_role_of_readers');
RESET ROLE;
SELECT throws_ok($$SELECT take_as('forged', 'g', 'w', 1, NULL, 1, false)$$, '42501', NULL, 'taking_needs_a_ticket');
SELECT is(pg_temp.left_over((:'jobs'::text[])[2:2]), 0, 'a_job_is_accepted');
SELECT throws_ok(format('SELECT pgcursus.acknowledge(VARIADIC %L)', :'jobs'), '55000', NULL, 'only_once');

SELECT * FROM finish();
ROLLBACK;
