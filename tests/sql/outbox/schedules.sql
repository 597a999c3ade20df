-- schedule(), unschedule(), the view schedules, and the relay's step that publishes the runs.
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
SELECT no_plan();
SET LOCAL TimeZone = 'UTC';
SET LOCAL client_min_messages = error;
SELECT pgcursus.create_topic(t, 1) FROM unnest('{t,other}'::text[]) t \g /dev/null
SELECT pgcursus.create_topic('closed', 1, '{"auth_policy": "acl", "write_acl": ["role:test_app"]}') \g /dev/null
CREATE ROLE test_app IN ROLE pgcursus_reader, pgcursus_writer;
CREATE ROLE test_other IN ROLE pgcursus_reader, pgcursus_writer;
GRANT USAGE ON SCHEMA public TO PUBLIC;

CREATE FUNCTION pg_temp.set_next(_name text, _at timestamptz) RETURNS void LANGUAGE sql AS $$
  UPDATE schedule_definitions SET next_run_at = _at, due_at = _at WHERE name = _name;
  SELECT count_delayed_records(0, 0, _at);
$$;
-- Runs the schedules as if it were _now, and returns the number of records.
CREATE FUNCTION pg_temp.run_at(_now timestamptz) RETURNS int LANGUAGE plpgsql AS $$
DECLARE
  _step  record;
  _count int := 0;
BEGIN
  LOOP
    _step := run_due_schedules('-infinity', _now);
    _count := _count + _step.record_count;
    EXIT WHEN NOT _step.has_run;
  END LOOP;
  RETURN _count;
END
$$;
CREATE FUNCTION pg_temp.state(_name text) RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', to_char(last_run_at, 'MM-DD HH24:MI'), to_char(next_run_at, 'MM-DD HH24:MI'), missed_runs, error)
    FROM schedules WHERE name = _name
$$;

-- Runs.
SELECT ok(r > now() AND r = date_trunc('hour', r) AND r <= clock_timestamp() + '1 hour', 'the_result_is_the_next_run')
  FROM schedule('s', 't', '@hourly', payload => '{"a": 1}'::jsonb, key => 'k', headers => '{"h": "v"}', event_type => 'e') r;
SELECT pg_temp.set_next('s', '2020-01-01 10:00') \g /dev/null
SELECT is(pg_temp.run_at('2020-01-01 09:59:59.999'), 0, 'a_run_is_never_early');
SELECT is(pg_temp.run_at('2020-01-01 10:00'), 1, 'a_due_run_is_published');
SELECT is(pg_temp.run_at('2020-01-01 10:59'), 0, 'only_once');
SELECT is(pg_temp.state('s'), '01-01 10:00 01-01 11:00 0', 'the_view_has_the_last_and_the_next_run');
SELECT is((SELECT last_id FROM schedules), (SELECT id FROM outbox_records), 'and_the_id_of_the_last');
SELECT pg_temp.relay() \g /dev/null
SELECT results_eq($$SELECT text_of(key), payload_text, event_type, headers FROM records WHERE topic = 't'$$,
                  $$VALUES ('k', '{"a": 1}', 'e', '{"h": "v", "cursus-schedule": "s", "cursus-scheduled-at": "1577872800000"}'::jsonb)$$,
                  'the_record_names_its_schedule_and_its_time');
SELECT is(pg_temp.run_at('2020-01-01 14:30'), 1, 'one_of_several_due_runs_is_published');
SELECT is(pg_temp.state('s'), '01-01 14:00 01-01 15:00 3', 'it_is_the_latest_and_the_others_are_counted');
SELECT is(pg_temp.run_at('2020-01-31 15:00'), 1, 'a_long_outage_also_ends_with_one_run');
SELECT is(pg_temp.state('s'), '01-31 15:00 01-31 16:00 723', 'and_is_counted_exactly');

-- Replacing.
SELECT is(schedule('s', 't', '@hourly', payload => '{"a": 1}'::jsonb, key => 'k', headers => '{"h": "v"}', event_type => 'e'),
          '2020-01-31 16:00', 'the_same_definition_keeps_a_due_run');
SELECT is(schedule('s', 't', '@daily', payload => 'new'), '2020-01-31 16:00', 'so_does_another');
SELECT is(pg_temp.run_at('2020-01-31 16:01'), 1, 'that_run_is_published');
SELECT is(pg_temp.state('s'), '01-31 16:00 02-01 00:00 723', 'the_new_expression_applies_afterwards');
SELECT pg_temp.set_next('s', '2999-01-01') \g /dev/null
SELECT cmp_ok(schedule('s', 't', '@hourly'), '<', now() + '2 hours', 'a_new_expression_replaces_a_future_run');
UPDATE schedule_definitions SET last_run_at = '2999-01-01';
SELECT is(schedule('s', 't', '0 * * * *'), '2999-01-01 01:00', 'a_clock_that_was_set_back_repeats_no_run');
SELECT ok(unschedule('s'), 'unschedule_deletes_it');
SELECT is((SELECT string_agg(operation, ' ' ORDER BY time) FROM audit_log WHERE object_type = 'schedule'),
          'create_schedule alter_schedule alter_schedule alter_schedule delete_schedule', 'only_changes_are_audited');

-- The relay's step.
SELECT schedule('s', 't', '@yearly'), pg_temp.set_next('s', date_trunc('year', now())) \g /dev/null
SELECT is((deliver_due_records()).record_count, 1, 'delayed_delivery_publishes_the_runs');
SELECT pg_temp.set_next('s', clock_timestamp() + '3 s') \g /dev/null
SELECT ok(d.wait_us <= 3000000 OR d.record_count = 1, 'it_waits_only_until_the_next_run') FROM deliver_due_records() d;

-- Rights.
SET LOCAL ROLE test_app;
SELECT schedule('mine', 'closed', '@hourly', 'UTC', 'secret', 'secret', '{"secret": 1}', 'secret') \g /dev/null
SELECT results_eq($$SELECT role, num_nonnulls(key, payload, event_type, headers) FROM schedules WHERE name = 'mine'$$,
                  $$VALUES ('test_app' COLLATE "C", 0)$$, 'the_record_is_hidden_without_read_access');
SET LOCAL ROLE test_other;
SELECT throws_ok(c, '42501', NULL, c)
  FROM unnest(ARRAY[$$SELECT schedule('new', 'closed', '@daily')$$, $$SELECT schedule('mine', 't', '@daily')$$,
                    $$SELECT unschedule('mine')$$]) c;
SELECT schedule('theirs', 't', '@hourly') \g /dev/null
RESET ROLE;
SELECT is((SELECT payload FROM schedules WHERE name = 'mine'), 'secret', 'a_reader_sees_the_record');

SELECT alter_topic('closed', settings => '{"write_acl": ["role:test_other"]}'),
       pg_temp.set_next('mine', '2020-01-01 09:00'), pg_temp.set_next('theirs', '2020-01-01 10:00') \g /dev/null
SELECT is(pg_temp.run_at('2020-01-01 10:00'), 1, 'a_failing_schedule_does_not_stop_another');
SELECT alike(pg_temp.state('mine'), '01-01 09:00 0 %denies write access to role "test_app"', 'each_run_is_authorized');
SELECT alter_topic('closed', settings => '{"write_acl": ["role:test_app"]}') \g /dev/null
SELECT is(ARRAY[pg_temp.run_at('2020-01-01 10:00:59'), pg_temp.run_at('2020-01-01 10:01')], '{0,1}', 'it_is_retried_after_a_minute');
SELECT is(pg_temp.state('mine'), '01-01 10:00 01-01 11:00 1', 'success_clears_the_error');

REVOKE pgcursus_writer FROM test_app;
DROP ROLE test_other;
SELECT is(pg_temp.run_at('2020-01-01 11:00'), 0, 'a_schedule_does_not_outlive_the_rights_of_its_role');
SELECT is(ARRAY(SELECT error FROM schedules WHERE error IS NOT NULL ORDER BY name),
          ARRAY['role "test_app" may no longer publish', 'role "test_other" does not exist'], 'the_view_has_the_reasons');
SELECT schedule('theirs', 't', '@hourly') \g /dev/null
SELECT is(pg_temp.run_at('2020-01-01 11:00'), 1, 'another_role_can_take_it_over');
SELECT ok(unschedule('mine'), 'an_administrator_can_delete_any_schedule');

-- The topic.
SELECT pg_temp.relay(), set_test_database(force => true) \g /dev/null
SELECT reset_topics('t'), pg_temp.run_at('2020-01-01 12:00') \g /dev/null
SELECT is(relay_outbox('infinity'), 1::bigint, 'a_truncated_topic_receives_further_runs_but_none_from_relay_outbox');
SELECT drop_topic('t') \g /dev/null
SELECT is_empty('SELECT FROM schedule_definitions', 'deleting_a_topic_deletes_its_schedules');
SELECT is((SELECT details -> 'schedules' FROM audit_log WHERE operation = 'delete_topic'), '["s", "theirs"]', 'which_is_audited');

-- Invalid calls.
SELECT throws_like(format('SELECT schedule(%s)', c.arguments), c.message, c.arguments)
  FROM (VALUES ($$'s', 'nope', '@daily'$$, '%"nope" does not exist'),
               ($$'a b', 'other', '@daily'$$, 'invalid schedule name%'),
               ($$NULL, 'other', '@daily'$$, 'invalid schedule name%'),
               ($$'s', 'other', 'daily'$$, 'invalid cron expression%'),
               ($$'s', 'other', '@daily', 'Europe/Berlyn'$$, 'unknown time zone%'),
               ($$'s', 'other', '@daily', 'CET'$$, 'unknown time zone%'),
               ($$'s', 'other', '@daily', 'UTC+2'$$, 'unknown time zone%'),
               ($$'s', 'other', '@daily', NULL$$, 'unknown time zone%'),
               ($$'s', 'other', '@daily', headers => '[]'$$, 'headers must be a JSON object'),
               ($$'s', 'other', '@daily', payload => repeat('x', 65536)$$, '%exceeds the maximum of 65536 bytes')) c (arguments, message);
UPDATE broker_limits SET max_schedules = 1;
SELECT lives_ok($$SELECT schedule('one', 'other', c) FROM unnest('{@daily,@hourly}'::text[]) c$$, 'replacing_works_at_the_limit');
SELECT throws_ok($$SELECT schedule('two', 'other', '@daily')$$, '53400', NULL, 'the_number_of_schedules_is_limited');
SELECT * FROM finish();
ROLLBACK;
