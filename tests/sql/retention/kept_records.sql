-- The doctor reports the data that remains after its deletion or expiry by design.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
\ir ../retention_helpers.sql
SELECT no_plan();
SET client_min_messages = error;

CREATE FUNCTION pg_temp.findings(_check text DEFAULT 'removed_records_kept') RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(c.message, ' ') FROM check_installation(1) c WHERE c."check" IN (_check, 'incomplete')
$$;

-- Redriven jobs
SELECT create_topic('jobs', 1), pg_temp.publish('jobs', 'a'), relay_outbox(), pg_temp.take('q', 'jobs') \g /dev/null
SELECT reject(pg_temp.receipt('q', 'a')), relay_outbox(), redrive('q', 'jobs') \g /dev/null
SELECT is(pg_temp.findings(), NULL, 'a_redriven_job_is_no_finding_while_its_record_exists');
SELECT pg_temp.delete_records('jobs', 1), pg_temp.delete_records('jobs.dlq', 1), pg_temp.run_steps('clean_queues()') \g /dev/null
SELECT alike(pg_temp.findings(), 'Queue q has 1 unsettled job whose records topic jobs%', 'a_redriven_job_outlasts_its_record');
SELECT cancel_job('q', 'jobs', pg_temp.id('a')) \g /dev/null
SELECT is(pg_temp.findings(), NULL, 'until_it_is_cancelled');

-- Tombstones
SELECT create_topic('split', 2, '{"cleanup.policy": "compact"}') \g /dev/null
SELECT publish_now('split', 'k', 'v', 0), publish_now('split', 'k', NULL::text, 1), publish_now('split', 'x', 'v', n) FROM generate_series(0, 1) n \g /dev/null
SELECT advance_clock('10 ms'), pg_temp.run_steps('compact_logs(0, 1, 1)') \g /dev/null
SELECT alike(pg_temp.findings(), 'Topic split has a tombstone whose key has a value in another partition.', 'a_misplaced_tombstone_is_named');
SELECT drop_topic('split') \g /dev/null

-- Event streams
SELECT pg_temp.create_topic('events', 1, _event_sourcing => true), pg_temp.append_events('events', '{k}', '{1}') \g /dev/null
SELECT is(pg_temp.findings(), NULL, 'a_complete_stream_is_no_finding');
SELECT pg_temp.delete_records('events', 1) \g /dev/null
SELECT alike(pg_temp.findings(), 'Topic events has removed events, but keeps%', 'a_stream_outlasts_its_events');
SELECT drop_topic('events') \g /dev/null

-- Transactions
SELECT create_topic('orders', 1) \g /dev/null
SELECT pg_temp.append_in_transaction('shop', p.producer_id::bigint, p.producer_epoch, 'orders', 1, '{x}')
  FROM init_producer_epoch('shop', NULL, NULL, 60000, 100, 200) p \g /dev/null
SELECT is(pg_temp.findings('transaction_holds_retention'), NULL, 'a_young_transaction_is_no_finding');
UPDATE transaction_states SET begun_at = now() - interval '2 hours';
SELECT alike(pg_temp.findings('transaction_holds_retention'), 'Transaction shop has been open for 120 minutes.%', 'an_old_one_is');

SELECT * FROM finish();
ROLLBACK;
