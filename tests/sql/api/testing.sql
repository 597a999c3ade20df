-- The functions for testing applications. tests/e2e/sql/test_test_database.py covers concurrent sessions.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 1) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('u', 2) \g /dev/null
CREATE ROLE test_writer IN ROLE pgcursus_writer;
CREATE ROLE test_app IN ROLE pgcursus_reader, pgcursus_writer;
CREATE TABLE public.people (id int PRIMARY KEY, name text);
GRANT INSERT, DELETE ON public.people TO test_writer, test_app;
SELECT outbox('public.people', 'u', key => 'id', events => '{insert,update,delete}') \g /dev/null
CREATE FUNCTION pg_temp.pending(_topic text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(coalesce(p.payload_json ->> 'name', p.payload_text, 'tombstone'), ' ') FROM pgcursus.pending_records(_topic) p
$$;

-- pending_records() needs no test database, and only the writer role.
SET ROLE test_writer;
SELECT publish('t', 'k', 'a', event_type => 'e', metadata => 'm', headers => '{"h": "v"}', idempotency_key => 'once',
               created_at => '2020-01-02 03:04:05.678+00') \g /dev/null
SELECT results_eq(
  $$SELECT topic, partition, key, payload, "timestamp", event_type, metadata, headers, idempotency_key, deliver_at
      FROM pending_records('t')$$,
  $$SELECT 't', 0, 'k'::bytea, 'a'::bytea, '2020-01-02 03:04:05.678+00'::timestamptz, 'e', 'm', '{"h": "v"}'::jsonb, 'once',
           NULL::timestamptz$$, 'a_pending_record_has_all_attributes');
SELECT publish('t', payload => 'late', deliver_at => '2999-01-01+00') \g /dev/null
SAVEPOINT kept;
SELECT publish('t', payload => 'b') \g /dev/null
RELEASE kept;
SAVEPOINT undone;
SELECT publish('t', payload => 'x'), publish('t', payload => 'y', deliver_at => '2999-01-01+00') \g /dev/null
ROLLBACK TO undone;
SELECT is(pg_temp.pending('t'), 'a late b', 'pending_records_are_in_order_and_follow_savepoints');
SELECT is((SELECT max(deliver_at) FROM pending_records('t')), '2999-01-01+00', 'a_delayed_record_has_its_due_time');
SELECT throws_ok($$SELECT pending_records('none')$$, '42704', 'topic "none" does not exist', 'an_unknown_topic_is_an_error');

INSERT INTO public.people VALUES (1, 'ann');
DELETE FROM public.people;
SELECT throws_ok($$SELECT pending_records('u')$$, '42501', NULL, 'pending_records_do_not_reveal_an_unreadable_table');
SELECT throws_ok($$SELECT pending_records()$$, '42501', NULL, 'neither_does_the_list_of_all_topics');
RESET ROLE;
GRANT SELECT ON public.people TO test_writer;
SET ROLE test_writer;
SELECT is(pg_temp.pending('u'), 'ann tombstone', 'outbox_triggers_publish_pending_records');
RESET ROLE;
ALTER TABLE public.people ENABLE ROW LEVEL SECURITY;
SET ROLE test_writer;
SELECT throws_ok($$SELECT pending_records('u')$$, '42501', NULL, 'pending_records_do_not_bypass_row_security');
SET ROLE test_app;
SELECT is(pg_temp.pending(NULL), 'a late b ann tombstone', 'a_reader_sees_the_pending_records_of_all_topics');

-- The mark.
SELECT throws_ok('SELECT relay_outbox()', '55000', NULL, 'relay_outbox_needs_a_test_database');
SELECT throws_ok('SELECT reset_topics()', '55000', NULL, 'reset_topics_needs_a_test_database');
SELECT throws_ok('SELECT set_test_database()', '42501', NULL, 'a_writer_cannot_mark_the_database');
RESET ROLE;
SELECT is(set_test_database(), true, 'the_owner_marks_the_database');
SET ROLE test_app;

-- Relaying.
SELECT publish('t', payload => 'duplicate', idempotency_key => 'once') \g /dev/null
SELECT is(relay_outbox(), 4::bigint, 'relay_outbox_counts_the_appended_records');
SELECT is(pg_temp.pending(NULL), 'late', 'relayed_records_are_no_longer_pending');
SELECT is(relay_outbox('2998-01-01'), 0::bigint, 'a_delayed_record_waits_until_it_is_due');
SELECT is(relay_outbox('infinity'), 1::bigint, 'due_by_delivers_a_delayed_record_early');
SELECT is((SELECT string_agg(text_of(payload), ' ') FROM consume('readers', 't')), 'a b late', 'consume_returns_relayed_records');
SELECT configure_queue('workers', max_attempts => 2) \g /dev/null
SELECT retry(receipt, delay => '0') FROM take('workers', 't') \g /dev/null
SELECT is((SELECT retry(receipt) * delivery FROM take('workers', 't')), 2, 'a_job_is_retried_in_the_same_transaction');
SELECT relay_outbox() \g /dev/null
SELECT is((SELECT payload_text FROM records WHERE topic = 't.dlq'), 'a', 'dead_letters_are_relayed');

-- Resetting.
SELECT count(*) FROM take('workers', 't') \g /dev/null
SELECT publish('t', payload => 'staged'), publish('t', payload => 'late', deliver_at => '2999-01-01+00') \g /dev/null
SELECT throws_ok($$SELECT reset_topics('t', 'none')$$, '42704', NULL, 'reset_topics_rejects_an_unknown_topic');
SELECT is(reset_topics(VARIADIC NULL::text[]), 0, 'a_null_list_resets_nothing');
SELECT is(reset_topics('t'), 2, 'a_reset_includes_the_dead_letter_topic');
SELECT is(current_setting('lock_timeout'), (SELECT reset_val FROM pg_settings WHERE name = 'lock_timeout'),
          'a_reset_keeps_the_lock_timeout');
SELECT is((SELECT array_agg(DISTINCT topic::text) FROM records), '{u}', 'a_reset_removes_the_records_of_its_topics_only');
RESET ROLE;
SELECT is((SELECT count(*) FROM outbox_records) + (SELECT count(*) FROM delayed_records), 0::bigint,
          'a_reset_removes_pending_and_delayed_records');
SET ROLE test_app;
SELECT publish('t', payload => 'new', idempotency_key => 'once') \g /dev/null
SELECT is(relay_outbox('infinity'), 1::bigint, 'a_reset_forgets_idempotency_keys');
SELECT is((SELECT "offset" FROM consume('readers', 't')), 0::bigint, 'a_reset_forgets_committed_offsets');
SELECT is((SELECT format('%s %s', "offset", delivery) FROM take('workers', 't', 10)), '0 1', 'a_reset_forgets_queue_state');
SELECT is(redrive('workers', 't'), 0::bigint, 'a_reset_leaves_nothing_to_redrive');
SELECT is((SELECT max_attempts FROM queue_configs WHERE "group" = 'workers'), 2, 'a_reset_keeps_the_retry_policy');

RESET ROLE;
UPDATE topic_definitions SET auth_policy = 'deny_write' WHERE name = 'u';
SET ROLE test_app;
SELECT throws_ok($$SELECT reset_topics('u')$$, '42501', NULL, 'a_reset_needs_the_right_to_write');
SELECT reset_topics() \g /dev/null
SELECT is((SELECT array_agg(DISTINCT topic::text) FROM records), '{u}', 'a_full_reset_skips_topics_that_the_role_may_not_write');

RESET ROLE;
SELECT is(set_test_database(), false, 'marking_a_test_database_again_changes_nothing');
SELECT is(set_test_database(false), true, 'the_owner_removes_the_mark');
SELECT throws_ok('SELECT reset_topics()', '55000', NULL, 'not_even_the_owner_resets_an_unmarked_database');
SELECT throws_ok('SELECT set_test_database()', '55000', NULL, 'a_database_with_records_is_not_marked');
SELECT is(set_test_database(force => true), true, 'force_marks_it');
SELECT * FROM finish();
ROLLBACK;
