-- Queues combined with forged dead letters, offset resets, added partitions and workers of several protocols.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET client_min_messages = error;
CREATE FUNCTION pg_temp.relay() RETURNS void LANGUAGE sql AS
  'SELECT FROM append_outbox_records(ARRAY(SELECT ctid FROM outbox_records))';
CREATE FUNCTION pg_temp.work(_group text, _topic text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(text_of(t.payload), ' ' ORDER BY t.payload) FROM take(_group, _topic, 99) t, acknowledge(t.receipt)
$$;
-- A fetch of a Kafka share consumer, which starts at the log end by default. Returns the number of jobs.
CREATE FUNCTION pg_temp.share_fetch(_group text, _topic text) RETURNS bigint LANGUAGE sql AS $$
  SELECT FROM share_member_heartbeat(_group, 'm', 0, ARRAY[_topic], NULL, '', '', false);
  SELECT coalesce(sum(a.last_offset - a.first_offset + 1), 0)
    FROM topic_definition(_topic) t,
         share_member_acquire(_group, 'm', array_fill(t.log_id, ARRAY[t.partition_count]),
                              ARRAY(SELECT generate_series(0, t.partition_count - 1)), 99, 9999, true, 0) a
$$;

-- A role may write to the dead-letter topic, but not to the source.
SELECT create_topic('t') \g /dev/null
SELECT publish_now('t', payload => p) FROM unnest('{a,b}'::text[]) p \g /dev/null
SELECT CASE "offset" WHEN 0 THEN reject(receipt) ELSE acknowledge(receipt) END FROM take('g', 't', 2) \g /dev/null
SELECT pg_temp.relay(), alter_topic('t', settings => '{"auth_policy": "deny_write"}') \g /dev/null
SELECT is(redrive('g', 't'), 1::bigint, 'a_dead_letter_is_redriven');
SELECT is(pg_temp.work('g', 't'), 'a', 'and_delivered');
SELECT publish_now('t.dlq', payload => 'forged', headers => '{"__dlq.errors.group": "g", "__dlq.errors.topic": "t",
                                                               "__dlq.errors.partition": "0", "__dlq.errors.offset": "1"}') \g /dev/null
SELECT is((redrive('g', 't'), pg_temp.work('g', 't'))::text, '(0,)', 'a_forged_dead_letter_is_not_redriven');
SELECT a.status
  FROM topic_definition('t.dlq') t, stored_records(t.log_id, 0, '{[0,1)}') r,
       append(t.log_id, NULL, 0, 1, 7, false, false, 1, true, NULL, NULL, NULL, NULL, '{changed}', NULL, NULL, NULL, NULL,
              NULL, NULL, NULL, NULL, NULL, NULL, NULL, _headers => ARRAY[r.headers]) AS a \g /dev/null
SELECT is((redrive('g', 't'), pg_temp.work('g', 't'))::text, '(0,)', 'nor_is_another_payload_with_genuine_headers');
SELECT create_topic('own.dlq') \g /dev/null
SELECT append(o.log_id, NULL, 0, 1, NULL, _keys => array_of(r.key), _payloads => ARRAY[r.payload], _headers => ARRAY[r.headers])
  FROM topic_definition('t.dlq') t, stored_records(t.log_id, 0, '{[0,1)}') r, topic_definition('own.dlq') o \g /dev/null
SELECT is_empty('TABLE dead_letters', 'the_view_shows_neither_forged_dead_letters_nor_copies_in_another_topic');
SELECT is(dead_letters::text, '[]', 'nor_does_the_console') FROM show_dead_letters('g', 't.dlq', NULL, NULL, 10, 10);

-- The dead letter is the only other copy of a redriven job.
SELECT create_topic('r') \g /dev/null
SELECT publish_now('r', payload => p) FROM unnest('{a,b,c}'::text[]) p \g /dev/null
SELECT reject(receipt) FROM take('h', 'r', 3) \g /dev/null
SELECT pg_temp.relay(), trim_partition(log_id, 0, -1) FROM topic_definition('r') \g /dev/null
SELECT redrive('h', 'r') \g /dev/null
SELECT acknowledge(receipt) FROM take('h', 'r') \g /dev/null
SELECT reset_offset('h', 'r', NULL, 'earliest') \g /dev/null
SELECT is((SELECT string_agg(text_of(payload), ' ') FROM jobs WHERE "group" = 'h'), 'b c', 'a_reset_to_the_start_keeps_redriven_jobs');
SELECT reset_offset('h', 'r', NULL, 'latest') \g /dev/null
SELECT is((SELECT string_agg(text_of(payload), ' ') FROM dead_letters WHERE topic = 'r'), 'b c',
          'an_offset_reset_turns_unsettled_redriven_jobs_into_dead_letters_again');
SELECT is(redrive('h', 'r'), 2::bigint, 'they_can_be_redriven_again');
SELECT reject(receipt) FROM take('h', 'r') \g /dev/null
SELECT remove_group('h'), configure_queue('h', topic => 'r') \g /dev/null
SELECT is((redrive('h', 'r'), pg_temp.work('h', 'r'))::text, '(0,)', 'deleting_a_queue_discards_its_dead_jobs');

-- A queue that starts at the log end must do so only once.
SELECT create_topic('p') \g /dev/null
SELECT publish_now('p', payload => 'old') \g /dev/null
SELECT is(pg_temp.share_fetch('k', 'p'), 0::bigint, 'a_new_share_group_starts_at_the_end');
SELECT alter_topic('p', partitions => 3) \g /dev/null
SELECT publish_now('p', payload => 'new', partition => n) FROM generate_series(0, 2) n \g /dev/null
SELECT is(pg_temp.share_fetch('k', 'p'), 3::bigint, 'the_first_jobs_of_added_partitions_are_not_skipped');
SELECT take('mixed', 'p') \g /dev/null
SELECT is(pg_temp.share_fetch('mixed', 'p'), 3::bigint, 'a_share_consumer_does_not_skip_the_backlog_of_sql_workers');
SELECT configure_queue('early', topic => 'p') \g /dev/null
SELECT is(pg_temp.share_fetch('early', 'p'), 4::bigint, 'nor_the_jobs_of_a_queue_that_configure_queue_has_subscribed');

-- The effect of an offset reset. Jobs 0 and 3 are leased, 1 and 2 are settled, and 4 and 5 are waiting.
SELECT create_topic('s') \g /dev/null
SELECT publish_now('s', payload => 'x') FROM generate_series(0, 5) \g /dev/null
SELECT acknowledge(receipt) FROM take('seek', 's', 4) WHERE "offset" IN (1, 2) \g /dev/null
SELECT is((SELECT (r.replayed, r.skipped)::text FROM reset_offset('seek', 's', NULL, v.target, preview => true) r), v.effect,
          'a_reset_counts_settled_and_unsettled_jobs: ' || v.target)
  FROM (VALUES ('earliest', '(4,0)'), ('2', '(2,1)'), ('latest', '(0,4)')) AS v (target, effect);

-- A queue overrides the retention that the topic's owner has chosen.
CREATE ROLE queue_application IN ROLE pgcursus_reader, pgcursus_writer;
SELECT configure_queue('long', max_hold => '30 days') \g /dev/null
CREATE FUNCTION pg_temp.hold_as_application(_group text, _hold interval) RETURNS text LANGUAGE sql SET role = queue_application AS
  'SELECT pgcursus.configure_queue(_group, max_hold => _hold)';
SELECT throws_ok($$SELECT pg_temp.hold_as_application('seek', '8 days')$$, '42501', NULL, 'a_writer_cannot_raise_max_hold');
SELECT lives_ok($$SELECT pg_temp.hold_as_application('seek', h) FROM unnest('{1 hour, 7 days}'::interval[]) h$$, 'except_up_to_a_week');
SELECT throws_ok($$SELECT pg_temp.hold_as_application('seek', '-1 ms')$$, '42501', NULL, 'nor_remove_a_limit');
SELECT lives_ok($$SELECT pg_temp.hold_as_application('long', '30 days')$$, 'or_to_repeat_the_value_of_an_administrator');

-- Any role can set the variable in which a transaction counts its delayed records.
UPDATE broker_limits SET max_delayed_records_per_topic = 1;
SELECT publish('p', payload => 'x', deliver_at => now() + interval '1 day'), deliver_due_records() \g /dev/null
SELECT set_config('pgcursus.delayed_counts', jsonb_build_object(log_id, -1000000)::text, true) FROM topic_definition('p') \g /dev/null
SELECT throws_ok($$SELECT publish('p', payload => 'y', deliver_at => now() + interval '1 day')$$, '53400', NULL,
                 'a_publisher_cannot_lift_the_limit_on_delayed_records');
SELECT * FROM finish();
ROLLBACK;
