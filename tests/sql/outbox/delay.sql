-- Delayed delivery: order, cancellation, rights, limits and topic changes.
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
SELECT no_plan();
SELECT count(*) FROM unnest('{t,keys,gone,small,big}'::text[]) n, pg_temp.create_topic(n, 1) \g /dev/null

CREATE FUNCTION pg_temp.later(_topic text, _payload text, _hours int DEFAULT 1, _key text DEFAULT NULL) RETURNS bigint
LANGUAGE sql AS $$
  SELECT publish(_topic, payload => _payload, deliver_at => now() + _hours * interval '1 hour', idempotency_key => _key)
$$;
-- Lets time pass for the delayed records, and runs one step of delivery and the relay.
CREATE FUNCTION pg_temp.pass(_hours int) RETURNS bigint
LANGUAGE sql AS $$
  UPDATE delayed_records SET deliver_at = deliver_at - _hours * interval '1 hour';
  SELECT count_delayed_records(0, 0, '-infinity');
  SELECT deliver_due_records();
  SELECT pg_temp.relay();
$$;

SELECT pg_temp.later('t', 'c', 3), pg_temp.later('t', 'b1', 2), pg_temp.later('t', 'b2', 2), pg_temp.later('t', 'a', 1),
       pg_temp.later('t', 'past', -1), pg_temp.later('t', 'cancelled', 1) AS cancelled \gset
SELECT pg_temp.pass(0) \g /dev/null
SELECT is(pg_temp.contents('t'), '0:past', 'only_a_record_with_a_past_time_is_appended_at_once');
SELECT is((SELECT string_agg(text_of(payload), ' ' ORDER BY deliver_at, id) FROM delayed), 'a cancelled b1 b2 c',
          'the_view_lists_the_others');
SELECT is(cancel_delayed('keys', :cancelled), false, 'a_record_cannot_be_cancelled_through_another_topic');
SELECT is(cancel_delayed('t', :cancelled), true, 'a_record_is_cancelled');
SELECT is(cancel_delayed('t', :cancelled), false, 'it_is_cancelled_only_once');
SELECT pg_temp.pass(2) \g /dev/null
SELECT is(pg_temp.contents('t'), '0:past 1:a 2:b1 3:b2', 'due_records_arrive_by_time_and_then_in_publish_order');
SELECT is(pg_temp.pass(1) + pg_temp.pass(1), 1::bigint, 'a_record_is_delivered_once');

SELECT publish('t', 'k', 'v', NULL, 'made', 'm', '2020-01-02 03:04:05+00', '{"a": "b"}', NULL, now() + '1 hour') \g /dev/null
SELECT pg_temp.pass(1) \g /dev/null
SELECT is((SELECT (text_of(key), event_type, metadata, "timestamp" = '2020-01-02 03:04:05+00', headers ->> 'a')::text
             FROM records WHERE topic = 't' AND "offset" = 5), '(k,made,m,t,b)', 'a_record_keeps_its_fields');

SELECT pg_temp.later('keys', 'second', 2, 'x'), pg_temp.later('keys', 'first', 1, 'x'),
       pg_temp.later('keys', 'no', 1, 'y'), pg_temp.later('keys', 'neither', 1, 'y') \g /dev/null
SELECT ok(cancel_delayed('keys', idempotency_key => 'y'), 'records_are_cancelled_by_idempotency_key');
SELECT is(sum(c.change), 2::bigint, 'none_of_them_counts_toward_the_limit')
  FROM delayed_count_changes c JOIN topic_definition('keys') t USING (log_id);
SELECT pg_temp.pass(2) \g /dev/null
SELECT is(pg_temp.contents('keys'), '0:first', 'of_records_with_one_key_the_first_due_is_delivered');

SELECT throws_ok(c.call, c.code, NULL, c.name)
  FROM (VALUES
    ($$SELECT publish('t', 'k', 'v', deliver_at => 'infinity')$$, '22023', 'an_infinite_time_is_rejected'),
    ($$SELECT publish('t', 'k', 'v', 1, deliver_at => '3000-01-01')$$, '22023', 'an_unknown_partition_is_rejected'),
    ($$SELECT pg_temp.later('t', repeat('x', 67000000))$$, '22023', 'an_oversized_record_is_rejected'),
    ($$SELECT cancel_delayed('t')$$, '22023', 'cancelling_needs_an_id_or_a_key'),
    ($$SELECT cancel_delayed('nope', 1)$$, '42704', 'cancelling_needs_a_topic')) AS c (call, code, name);

-- Truncation and deletion.
SELECT pg_temp.later('gone', 'truncated'), pg_temp.later('gone', 'far', 1000) \g /dev/null
SELECT count(*) FROM truncate_topic('gone', 1) \g /dev/null
SELECT is((SELECT count(*) FROM delayed), 0::bigint, 'truncation_removes_delayed_records_from_the_view');
SELECT pg_temp.later('gone', 'deleted') \g /dev/null
SELECT delete_topic('gone', false) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('gone', 1) \g /dev/null
SELECT is(pg_temp.pass(1), 0::bigint, 'a_new_topic_of_the_same_name_gets_none_of_them');
SELECT pg_temp.run_steps('remove_old_logs()') \g /dev/null
SELECT is((SELECT count(*) FROM delayed_records), 0::bigint, 'housekeeping_deletes_those_that_are_not_due');

-- A step is bounded by bytes, and still moves a record that is larger in each of its two parts.
SELECT pg_temp.later('big', repeat('x', 600000)) FROM generate_series(1, 3) \g /dev/null
SELECT is(pg_temp.pass(1), 2::bigint, 'a_step_is_bounded_by_bytes');
SELECT is((deliver_due_records()).record_count, 1, 'the_next_step_continues');

-- Rights.
SELECT pg_temp.later('small', 'secret') AS secret \gset
CREATE ROLE delay_application IN ROLE pgcursus_reader, pgcursus_writer;
CREATE FUNCTION pg_temp.as_application(_query text) RETURNS text
LANGUAGE plpgsql AS $$
DECLARE
  _result text;
BEGIN
  SET LOCAL ROLE delay_application;
  EXECUTE _query INTO _result;
  RESET ROLE;
  RETURN _result;
EXCEPTION WHEN insufficient_privilege THEN
  RETURN 'denied';
END
$$;
UPDATE topic_definitions SET auth_policy = 'deny_write' WHERE name = 'small';
SELECT is(pg_temp.as_application('SELECT count(*) FROM delayed'), '1', 'a_reader_sees_delayed_records');
SELECT is(pg_temp.as_application(format($$SELECT cancel_delayed('small', %s)$$, :secret)), 'denied',
          'cancelling_needs_write_access');
UPDATE topic_definitions SET auth_policy = 'deny_read' WHERE name = 'small';
SELECT is(pg_temp.as_application('SELECT count(*) FROM delayed'), '0', 'listing_needs_read_access');
SELECT is(pg_temp.as_application(format($$SELECT cancel_delayed('small', %s)$$, :secret)), 'true', 'a_writer_cancels');

-- From here on, each reading of the clock is a second later.
SELECT pg_temp.create_topic('passing', 1) \g /dev/null
CREATE SEQUENCE pgcursus_internal.ticks;
GRANT USAGE ON ticks TO PUBLIC;
CREATE OR REPLACE FUNCTION pg_catalog.clock_timestamp() RETURNS timestamptz RETURN now() + nextval('ticks') * interval '1 s';
SELECT publish_many('passing', NULL::text[], array_agg(n), deliver_at => array_agg(now() + interval '50 s'))
  FROM generate_series(1, 100) n \g /dev/null
SELECT is((SELECT count(*) FROM delayed_records WHERE topic = 'passing'), 100::bigint, 'a_due_time_that_passes_does_not_divide_a_batch');
SELECT * FROM finish();
ROLLBACK;
