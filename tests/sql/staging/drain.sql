-- Moving published records into the log: rows, repetitions, truncated topics, restored databases.
BEGIN;
\ir ../helpers.sql
\ir ../staging_helpers.sql
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 2) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('u', 1) \g /dev/null
UPDATE staging_progress SET (system_id, position) = (SELECT system_identifier, 9223372036854775807 FROM pg_control_system());

SELECT publish('t', n, repeat('x', 1000) || n, n % 2) FROM generate_series(1, 1000) n \g /dev/null
SELECT is((SELECT string_agg(format('%s:%s %s %s', d.partition, d.end_offset, d.record_count, d.more), '; '
                             ORDER BY d.partition) FROM drain_staged_records() d),
          '0:500 500 f; 1:500 500 f', 'a_drain_tells_how_far_each_partition_reaches');
SELECT is((SELECT array_agg(b.record_count ORDER BY b.partition, b.base_offset) FROM record_batches b),
          ARRAY[261, 239, 261, 239], 'the_log_gets_rows_of_some_256_KiB');
SELECT is((SELECT count(*) FROM records r WHERE convert_from(r.key, 'UTF8')::int <> 2 * r."offset" + 2 - r.partition),
          0::bigint, 'records_are_in_the_order_of_the_calls');

-- Idempotency keys.
SELECT publish('u', n, n, idempotency_key => 'a') FROM generate_series(1, 2) n \g /dev/null
SELECT is(pg_temp.drain(), 1::bigint, 'of_two_with_one_idempotency_key_the_first_counts');
SELECT publish('u', 3, 3, idempotency_key => 'a'), publish('u', 4, 4, idempotency_key => 'b'),
       publish('t', 5, 5, idempotency_key => 'a') \g /dev/null
SELECT is(pg_temp.drain(), 2::bigint, 'a_later_repetition_is_dropped_and_another_topic_has_keys_of_its_own');
SELECT is(pg_temp.contents('u'), '0:1 1:4', 'what_came_first_is_in_the_log');
SELECT is(forget_published_keys(3600000)::text, '(0,f)', 'a_key_is_known_for_its_time');
SELECT is(forget_published_keys(0)::text, '(3,f)', 'and_then_forgotten');
SELECT publish('u', 6, 6, idempotency_key => 'a') \g /dev/null
SELECT is(pg_temp.drain(), 1::bigint, 'so_that_it_may_come_again');

SELECT publish('u', n, n, idempotency_key => 'a') FROM generate_series(1, 2001) n \g /dev/null
SELECT is((SELECT bool_or(d.more) FROM drain_staged_records() d), true, 'a_step_of_nothing_but_repetitions_is_not_the_last');

-- Topics that are not what they were.
SELECT publish('u', 7, 7), publish('t', 8, 8, 0) \g /dev/null
SELECT count(*) FROM truncate_topic('u', NULL) \g /dev/null
SELECT publish('u', 9, 9) \g /dev/null
SELECT is(pg_temp.drain(), 2::bigint, 'what_was_published_before_a_truncation_is_dropped');
SELECT is(pg_temp.contents('u'), '0:9', 'and_what_came_after_it_is_kept');
SELECT is((SELECT count(*) FROM staged_records), 0::bigint, 'nothing_stays_behind');

-- Restored on another server, where numbers of transactions mean nothing.
SELECT publish('u', n, n) FROM generate_series(10, 12) n \g /dev/null
UPDATE staged_records SET xid = (id * 1000000000)::text::xid8;
SELECT is(pg_temp.drain(), 0::bigint, 'a_transaction_that_nobody_knows_is_not_looked_for');
UPDATE staging_progress SET system_id = 1;
SELECT is(pg_temp.drain(), 3::bigint, 'on_another_server_all_that_is_staged_is_moved');
SELECT is(pg_temp.contents('u'), '0:9 1:10 2:11 3:12', 'once_and_in_order');
SELECT * FROM finish();
ROLLBACK;
