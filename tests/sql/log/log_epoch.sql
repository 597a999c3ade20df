-- The marker that shows whether the current log epoch is over.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
DELETE FROM log_epoch_marker;  -- as crash recovery does
SELECT ok(log_epoch_is_over(), 'recovery_ends_the_epoch');
SELECT check_log_epoch(), check_log_epoch() \g /dev/null
SELECT ok(NOT log_epoch_is_over(), 'the_first_connection_begins_the_next');
SELECT is((SELECT count(*) FROM log_epochs), 2::bigint, 'and_the_second_begins_no_other');

UPDATE log_epoch_marker SET server_started_at = server_started_at - interval '1 day';
SELECT ok(log_epoch_is_over(), 'a_clean_restart_ends_the_epoch');
SELECT is(pg_temp.calls('notify_brokers', 'SELECT check_log_epoch()'), 0::bigint, 'the_next_begins_without_waiting_for_the_lock_of_notify');
SELECT ok(NOT log_epoch_is_over(), 'and_lasts');
SELECT is(pg_temp.calls('notify_brokers', 'SELECT begin_log_epoch()'), 1::bigint, 'brokers_are_notified_if_the_server_has_kept_running');
SELECT * FROM finish();
ROLLBACK;
