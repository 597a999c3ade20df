-- The broker registry: liveness, expiry and partition leadership.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

SELECT is(pgcursus_internal.live_broker_keys(), '{}', 'no_broker_is_alive_in_an_empty_registry');
SELECT ok(pgcursus_internal.register_broker('b', 'host:2'), 'a_broker_registers');
SELECT ok(pgcursus_internal.register_broker('b', 'host:2'), 'registering_again_is_harmless');
SELECT is((SELECT count(*)::int FROM pg_locks WHERE locktype = 'advisory' AND classid = 1885823844
             AND pid = pg_backend_pid()), 1, 'one_lock_is_held');
INSERT INTO pgcursus_internal.broker_registrations (broker_id, address) VALUES ('a', 'host:1');
SELECT results_eq('SELECT broker_id, address, is_alive FROM pgcursus_internal.registered_brokers()',
                  $$VALUES ('a', 'host:1', false), ('b', 'host:2', true)$$,
                  'brokers_are_listed_by_id_with_their_liveness');
SELECT results_eq('SELECT broker_id, alive FROM pgcursus.brokers ORDER BY 1', $$VALUES ('a', false), ('b', true)$$,
                  'the_view_shows_the_same');

-- Housekeeping.
SELECT results_eq('SELECT done, more FROM pgcursus_internal.expire_dead_brokers(3600000)', 'VALUES (1::bigint, false)',
                  'a_dead_broker_is_noted');
SELECT results_eq('SELECT done, more FROM pgcursus_internal.expire_dead_brokers(3600000)', 'VALUES (0::bigint, false)',
                  'once');
SELECT ok((SELECT lost_at IS NULL FROM pgcursus_internal.broker_registrations WHERE broker_id = 'b'),
          'a_living_broker_is_not_noted');
UPDATE pgcursus_internal.broker_registrations SET lost_at = clock_timestamp() - interval '30 min' WHERE broker_id = 'a';
SELECT ok((SELECT last_seen < clock_timestamp() - interval '29 min' FROM pgcursus_internal.registered_brokers()
            WHERE broker_id = 'a'), 'a_dead_broker_was_last_seen_when_it_was_noted');
SELECT results_eq('SELECT done FROM pgcursus_internal.expire_dead_brokers(3600000)', 'VALUES (0::bigint)', 'it_is_kept_for_a_while');
UPDATE pgcursus_internal.broker_registrations SET lost_at = clock_timestamp() - interval '61 min';
SELECT results_eq('SELECT done FROM pgcursus_internal.expire_dead_brokers(3600000)', 'VALUES (1::bigint)', 'a_dead_broker_is_eventually_removed');
SELECT results_eq('SELECT broker_id FROM pgcursus_internal.registered_brokers()', $$VALUES ('b')$$, 'a_living_broker_never_is');

-- Leader election.
SELECT count(*) FROM pg_temp.create_topic('t', 2) \g /dev/null
SELECT results_eq($$SELECT * FROM pgcursus_internal.elect_leader('t', 1, 'b', 'a', 0)$$, $$VALUES ('a', 'b', 1::bigint, true)$$,
                  'a_leader_is_elected_and_the_epoch_rises');
SELECT results_eq($$SELECT * FROM pgcursus_internal.elect_leader('t', 1, 'b', 'b', 1)$$, $$VALUES ('b', 'b', 1::bigint, false)$$,
                  'electing_the_leader_changes_nothing');
SELECT results_eq($$SELECT * FROM pgcursus_internal.elect_leader('t', 0, 'b', 'b', 0)$$, $$VALUES ('b', 'b', 0::bigint, false)$$,
                  'a_broker_that_leads_by_default_is_pinned_without_an_epoch');
SELECT results_eq($$SELECT partition, leader_epoch, preferred_broker FROM pgcursus_internal.describe_topic('t')$$,
                  $$VALUES (0, 0::bigint, 'b'), (1, 1::bigint, 'b')$$, 'the_partition_remembers_it');
SELECT results_eq($$SELECT topic, partition, leader_epoch, preferred_broker, end_offset FROM pgcursus_internal.cluster_partitions()$$,
                  $$VALUES ('t', 0, 0::bigint, 'b', 0::bigint), ('t', 1, 1::bigint, 'b', 0::bigint)$$,
                  'the_cluster_shows_it');
SELECT throws_ok($$SELECT pgcursus_internal.elect_leader('t', 2, 'b', 'b', 0)$$, 'PC001', 'partition_not_found',
                 'no_such_partition');
SELECT throws_ok($$SELECT pgcursus_internal.elect_leader('u', 0, 'b', 'b', 0)$$, 'PC001', 'partition_not_found',
                 'no_such_topic');
SELECT throws_ok($$SELECT pgcursus_internal.elect_leader('t', 1, 'x', 'b', 1)$$, 'PC001', 'leader_election_rejected',
                 'an_unknown_broker_is_not_elected');
INSERT INTO pgcursus_internal.broker_registrations (broker_id, address) VALUES ('dead', 'host:3');
SELECT throws_ok($$SELECT pgcursus_internal.elect_leader('t', 1, 'dead', 'b', 1)$$, 'PC001', 'leader_election_rejected',
                 'a_dead_broker_is_not_elected');
SELECT throws_ok($$SELECT pgcursus_internal.elect_leader('t', 1, 'b', 'b', 0)$$, 'PC001', 'leader_election_rejected',
                 'a_stale_epoch_is_rejected');
SELECT ok((SELECT wal_position > 0 FROM pgcursus_internal.cluster_state()), 'the_wal_has_an_lsn');
SELECT is((SELECT leader FROM pgcursus_internal.cluster_state()), NULL, 'there_is_no_housekeeping_leader');

-- The brokers that were running during a backup have not crashed.
SELECT pgcursus.after_restore() \g /dev/null
SELECT results_eq('SELECT broker_id::text COLLATE "default" FROM pgcursus_internal.broker_registrations', $$VALUES ('b')$$,
                  'a_restore_keeps_only_live_brokers');

-- Unregistering.
SELECT lives_ok($$SELECT pgcursus_internal.unregister_broker('b')$$, 'a_broker_leaves');
SELECT is((SELECT count(*)::int FROM pgcursus_internal.registered_brokers() WHERE is_alive), 0, 'a_broker_that_has_left_is_gone');

-- A deleted log has no end offset.
SELECT results_eq($$SELECT w.end_offset FROM pgcursus_internal.partition_ends('{999999}', '{0}') w$$, 'VALUES (NULL::bigint)',
                  'the_end_of_a_log_that_is_gone_is_null');

SELECT finish();
ROLLBACK;
