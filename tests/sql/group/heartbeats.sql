-- record_heartbeats(): stored times and the result returned to the broker.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic(t, n) FROM (VALUES ('t', 2)) AS v (t, n) \g /dev/null
SELECT pg_temp.join_group('g', m, 't') FROM unnest('{a,b}'::text[]) m \g /dev/null
UPDATE group_members SET last_heartbeat = '2020-01-01';
SELECT group_id AS g FROM group_definitions \gset
SELECT pg_temp.member('g', 'a') AS a, pg_temp.member('g', 'b') AS b \gset

SELECT is((SELECT array_agg(format('%s %s', b.current_generation, b.is_written))
             FROM record_heartbeats(ARRAY[:g, :g, 999]::bigint[], ARRAY['missing', :'a', :'a'], '{0,0,0}') b),
          '{" f","2 t"," f"}', 'results_are_in_order_and_have_the_current_generation');
SELECT is((SELECT string_agg(m.member_id, ' ') FROM group_members m
            WHERE last_heartbeat_time(m) > clock_timestamp() - interval '1 min'), :'a',
          'only_members_that_sent_a_heartbeat_are_renewed');
SELECT is((SELECT count(*) FROM record_heartbeats('{}', '{}', '{}')), 0::bigint, 'no_heartbeats_give_no_results');
SELECT is((SELECT e.done FROM expire_group_members(30000) e), 1::bigint, 'a_member_without_heartbeats_expires');
SELECT is((SELECT string_agg(m.member_id, ' ') FROM group_members m), :'a', 'a_member_that_sent_a_heartbeat_stays');
UPDATE member_heartbeats SET heartbeat_at = now() - interval '10 min';
SELECT is((SELECT e.done FROM expire_group_members(3600000) e), 0::bigint, 'a_heartbeat_counts_for_as_long_as_the_timeout_is');
SELECT record_heartbeats(ARRAY[:g], ARRAY[:'a'], '{60000}') \g /dev/null
SELECT ok(heartbeat_at BETWEEN now() - interval '1 min' AND clock_timestamp() - interval '1 min',
          'a_heartbeat_counts_from_its_arrival_at_the_broker') FROM member_heartbeats;
SELECT record_heartbeats(ARRAY[:g], ARRAY[:'a'], '{0}'), record_heartbeats(ARRAY[:g], ARRAY[:'a'], '{60000}') \g /dev/null
SELECT is((SELECT array_agg(heartbeat_at >= now()) FROM member_heartbeats), '{t}', 'a_heartbeat_replaces_the_last_however_old_that_is');

SAVEPOINT crash;
DELETE FROM member_heartbeats;
DELETE FROM log_epoch_marker;
SELECT e.done AS expired_at_once FROM expire_group_members(30000) e \gset
SELECT advance_clock('1 ms'), begin_log_epoch() \g /dev/null
UPDATE log_epoch_marker SET written_by = (SELECT m.xmin FROM log_epoch_marker m);  -- this is a subtransaction
SELECT e.done AS expired_early FROM expire_group_members(30000) e \gset
UPDATE group_members SET joined_at = '2020-01-01';
UPDATE log_epochs SET began_at = now() - interval '33 s';
SELECT e.done AS expired_later FROM expire_group_members(30000) e \gset
ROLLBACK TO crash;
SELECT is(ARRAY[:expired_at_once, :expired_early, :expired_later], '{0,0,1}', 'after_a_crash_a_session_begins_anew');

SELECT leave_group('g', :'a', 't', NULL) \g /dev/null
SELECT is((SELECT count(*) FROM member_heartbeats), 0::bigint, 'a_heartbeat_goes_with_its_member');
SELECT * FROM finish();
ROLLBACK;
