-- A transaction whose timeout has passed during an outage can still be finished just after it.
BEGIN;
\ir ../helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic('t', 1) \g /dev/null

-- Opens a transaction whose timeout of a minute has just passed.
CREATE FUNCTION pg_temp.open_late(_id text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_temp.init(_id);
  EXECUTE pg_temp.begin_of(_id, 0, NULL, 60000);
  UPDATE transaction_states SET begun_at = now() - interval '61 s', deadline = now() - interval '1 s' WHERE transactional_id = _id;
END
$$;
CREATE FUNCTION pg_temp.state_after_housekeeping(_id text) RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.run_steps('abort_overdue_transactions(200)');
  SELECT state FROM transaction_states WHERE transactional_id = _id;
$$;
CREATE FUNCTION pg_temp.reconnect() RETURNS text LANGUAGE sql AS $$
  SELECT set_config('pgcursus.contact_since', clock_timestamp()::text, true)
$$;

SELECT pg_temp.open_late('a'), pg_temp.reconnect() \g /dev/null
SELECT is(pg_temp.state_after_housekeeping('a'), 'open', 'a_broker_that_has_just_reconnected_does_not_abort_it');
SELECT pg_temp.reconnect(), pg_temp.add('a', 0, 't', 0, 1, 'x'), pg_temp.reconnect(), pg_temp.finish('a', 0, true) \g /dev/null
SELECT is((SELECT count(*) FROM pgcursus.records), 1::bigint, 'it_takes_records_and_commits');

SELECT set_config('pgcursus.contact_since', '', true), pg_temp.open_late('b') \g /dev/null
UPDATE log_epochs SET began_at = clock_timestamp();
SELECT is(pg_temp.state_after_housekeeping('b'), 'open', 'maintain_does_not_abort_it_just_after_a_failover');

SELECT advance_clock('1 ms') \g /dev/null
SELECT is(is_overdue(now() - interval '1 s', now() - interval '1 s'), true, 'the_grace_is_no_longer_than_the_timeout');
SELECT set_config('pgcursus.contact_since', (clock_timestamp() + interval '1 day')::text, true) \g /dev/null
SELECT is(pg_temp.state_after_housekeeping('b'), 'aborted', 'a_step_back_of_the_clock_does_not_prolong_the_grace');
SELECT * FROM finish();
ROLLBACK;
