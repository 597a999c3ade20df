-- A queue without max_running runs none of its code, even beside a queue that has it.
-- pytest: gate
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT create_topic('t', 2), configure_queue('limited', max_running => 50), configure_queue('former', max_running => -1) \g /dev/null
SELECT publish_now('t', 'k' || n, 'v'::text) FROM generate_series(1, 200) n \g /dev/null
SET track_functions = 'all';

-- Works through all interfaces, and returns the number of calls of the functions of queue/running_limit.sql.
CREATE FUNCTION pg_temp.calls_for(_queue text) RETURNS int LANGUAGE plpgsql AS $$
DECLARE
  _log CONSTANT bigint[] := ARRAY[(SELECT log_id FROM topic_definition('t'))];
BEGIN
  PERFORM acknowledge(receipt) FROM generate_series(1, 3) n, take(_queue, 't', n);
  PERFORM extend('1 hour', receipt), retry(receipt) FROM take(_queue, 't');
  PERFORM queue_worker_acquire(_queue, 'abc', _log, '{0}', 5, 99999, false, 0, 0);
  PERFORM share_member_heartbeat(_queue, 'ann', 0, '{t}', NULL, 'c', 'h', false);
  PERFORM share_member_acquire(_queue, 'ann', _log, '{1}', 5, 99999, false, 0);
  RETURN (SELECT coalesce(sum(calls), 0) FROM pg_stat_xact_user_functions
           WHERE funcname IN ('acquire_within_limit', 'acquire_and_claim', 'count_running_jobs', 'expire_leases'));
END
$$;
SELECT is(pg_temp.calls_for('plain'), 0, 'a_queue_without_the_limit_counts_nothing');
SELECT is(pg_temp.calls_for('former'), 0, 'nor_does_one_whose_limit_was_removed');
SELECT cmp_ok(pg_temp.calls_for('limited'), '>', 0, 'a_limited_queue_does');
SELECT * FROM finish();
ROLLBACK;
