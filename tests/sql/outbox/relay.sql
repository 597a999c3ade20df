-- The outbox relay: batching, idempotency keys, truncated topics and restored databases.
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 2) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('u', 1) \g /dev/null
UPDATE outbox_progress SET (server_started_at, backlogs) = (pg_postmaster_start_time(), '{}');

SELECT publish('t', n, repeat('x', 1000) || n, n % 2) FROM generate_series(1, 1000) n \g /dev/null
SELECT is((SELECT string_agg(format('%s:%s %s %s', d.partition, d.end_offset, d.record_count, d.more), '; '
                             ORDER BY d.partition) FROM relay_outbox_records() d),
          '0:500 500 f; 1:500 500 f', 'the_relay_returns_each_partitions_end_offset');
SELECT is((SELECT array_agg(b.record_count ORDER BY b.partition, b.base_offset) FROM record_batches b),
          ARRAY[261, 239, 261, 239], 'the_log_gets_rows_of_some_256_KiB');
SELECT is((SELECT count(*) FROM records r WHERE convert_from(r.key, 'UTF8')::int <> 2 * r."offset" + 2 - r.partition),
          0::bigint, 'records_are_in_the_order_of_the_calls');

-- Idempotency keys.
SELECT publish('u', n, n, idempotency_key => 'a') FROM generate_series(1, 2) n \g /dev/null
SELECT is(pg_temp.relay(), 1::bigint, 'of_two_with_one_idempotency_key_the_first_counts');
SELECT publish('u', 3, 3, idempotency_key => 'a'), publish('u', 4, 4, idempotency_key => 'b'),
       publish('t', 5, 5, idempotency_key => 'a') \g /dev/null
SELECT is(pg_temp.relay(), 2::bigint, 'a_later_repetition_is_dropped_and_another_topic_has_keys_of_its_own');
SELECT is(pg_temp.contents('u'), '0:1 1:4', 'earlier_records_are_in_the_log');
SELECT advance_clock('1 ms') \g /dev/null
SELECT is(expire_published_keys(3600000)::text, '(0,f)', 'an_idempotency_key_is_kept_for_its_retention_time');
SELECT is(expire_published_keys(0)::text, '(3,f)', 'an_idempotency_key_expires');
SELECT publish('u', 6, 6, idempotency_key => 'a') \g /dev/null
SELECT is(pg_temp.relay(), 1::bigint, 'an_expired_idempotency_key_may_be_reused');

SELECT publish('u', n, n, idempotency_key => 'a') FROM generate_series(1, 2001) n \g /dev/null
SELECT is((SELECT format('%s %s', d.duplicate_count, d.more) FROM relay_outbox_records() d), '2000 t',
          'a_step_of_nothing_but_duplicates_counts_them_and_is_not_the_last');

-- Topics that changed after publish().
SELECT publish('u', 7, 7), publish('t', 8, 8, 0) \g /dev/null
SELECT count(*) FROM truncate_topic('u', NULL) \g /dev/null
SELECT publish('u', 9, 9) \g /dev/null
SELECT is((SELECT string_agg(format('%s +%s -%s', d.topic, d.record_count, d.dropped_count), ', ' ORDER BY d.log_id)
             FROM relay_outbox_records() d WHERE d.log_id IS NOT NULL),
          't +1 -0, u +0 -1, u +1 -0', 'records_published_before_a_truncation_are_dropped_and_counted');
SELECT is(pg_temp.contents('u'), '0:9', 'records_published_after_a_truncation_are_kept');
SELECT is((SELECT count(*) FROM outbox_records), 0::bigint, 'nothing_stays_behind');

-- After a restore, the stored transaction ids belong to another history, even if the system identifier is the same.
CREATE FUNCTION pg_temp.insert_foreign(_first int) RETURNS void LANGUAGE sql AS $$
  SELECT pgcursus.publish('u', n, n) FROM generate_series(_first, _first + 1) n;
  UPDATE pgcursus_internal.outbox_records
     SET xid = CASE id % 2 WHEN 0 THEN 3 ELSE pg_current_xact_id()::text::bigint + 9000000000 END::text::xid8;
  UPDATE pgcursus_internal.outbox_progress
     SET (server_started_at, seen, backlogs, backlog_since) = (pg_postmaster_start_time(), pg_current_snapshot(), '{}', NULL);
$$;
SELECT pg_temp.insert_foreign(10) \g /dev/null
UPDATE outbox_progress SET server_started_at = server_started_at - interval '1 day';
SELECT is(pg_temp.relay(), 2::bigint, 'a_snapshot_from_before_the_server_started_is_not_used');
SELECT pg_temp.insert_foreign(12) \g /dev/null
UPDATE outbox_progress SET seen = format('%1$s:%1$s:', pg_current_xact_id()::text::bigint + 8000000000)::pg_snapshot;
SELECT is(pg_temp.relay(), 2::bigint, 'a_snapshot_from_the_future_is_not_used');
SELECT pg_temp.insert_foreign(14) \g /dev/null
UPDATE outbox_records SET staged_at = now() - interval '1 hour';
SELECT ok(c.was_missed AND c.delay_us >= 3600e6, 'the_check_finds_records_loaded_behind_the_relay_progress')
  FROM check_outbox_delay() c;
SELECT is(pg_temp.relay(), 2::bigint, 'the_relay_moves_the_records_after_discarding_the_snapshot');
SELECT is(pg_temp.contents('u'), '0:9 1:10 2:11 3:12 4:13 5:14 6:15', 'once_and_in_order');
SELECT is(check_outbox_delay()::text, '(0,f)', 'an_empty_table_has_no_delay');

-- A status of append() other than "appended" and "stale".
SELECT publish('t', 1, 1, 1) \g /dev/null
UPDATE topic_definitions SET partition_count = 1 WHERE name = 't';
SELECT is((SELECT format('%s %s', d.rejection, d.is_held) FROM relay_outbox_records() d), 'append() returned status no_partition t',
          'records_that_append_rejects_are_held');
SELECT is((SELECT format('%s %s', d.rejection, d.more) FROM relay_held_records(0, 0) d), 'append() returned status no_partition f',
          'rejected_records_stay_held');
UPDATE topic_definitions SET partition_count = 2, is_importing = true WHERE name = 't';
SELECT alike((SELECT d.rejection FROM relay_held_records(0, 0) d), 'topic "t" is read-only until%', 'the_relay_reports_the_message_of_a_rule');
UPDATE topic_definitions SET is_importing = false WHERE name = 't';
SELECT is((SELECT d.record_count FROM relay_held_records(0, 0) d), 1, 'held_records_are_relayed_once_append_accepts_them');
SELECT set_config('pgcursus.busy_partition', partition_lock_key(t.log_id, 0)::text, true)
  FROM topic_definitions t WHERE t.name = 'u' \g /dev/null
SELECT throws_like($$SELECT publish_now('u', 1, 1)$$, '%topic "u"%status partition_locked',
                   'publish_now_fails_for_an_unexpected_status');
SELECT throws_like($$SELECT publish_batch_now('u', ARRAY[1], ARRAY[1])$$, '%topic "u"%status partition_locked',
                   'publish_batch_now_fails_for_an_unexpected_status');
SELECT set_config('pgcursus.busy_partition', partition_lock_key(dead_letter_topic(t.log_id, '.dlq'), 0)::text, true),
       set_config('pgcursus.ends_soon', 'on', true)
  FROM topic_definitions t WHERE t.name = 'u' \g /dev/null
SELECT copy_dead_letters(t.log_id, 0, '{[0,2)}', '.dlq', header_block('{"h": "v"}'))
  FROM topic_definitions t WHERE t.name = 'u' \g /dev/null
SET pgcursus.busy_partition = '';
SELECT pg_temp.relay() \g /dev/null
SELECT is(pg_temp.contents('u.dlq'), '0:9 1:10', 'dead_letters_that_append_rejects_go_to_the_outbox');
SELECT * FROM finish();
ROLLBACK;
