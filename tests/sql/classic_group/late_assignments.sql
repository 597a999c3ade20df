-- Assignments that arrive during the next rebalance, and group states.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic('t', 2) \g /dev/null

CREATE FUNCTION pg_temp.join(_member text) RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', a.status, a.generation)
    FROM classic_group_join_member('g', '', _member, NULL, '', '', 600000, 3600000, 'f', 'consumer', '{range}', '{x}', '{t}', false, false, 0) a
$$;
CREATE FUNCTION pg_temp.part(_member text, _generation bigint, _members text[] DEFAULT '{}') RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', a.status, convert_from(a.assignment, 'UTF8'))
    FROM classic_group_sync_late('g', _member, NULL, _generation, NULL, NULL, _members,
                        ARRAY(SELECT convert_to('for ' || m, 'UTF8') FROM unnest(_members) m)) a
$$;

SELECT is(pg_temp.join('a'), 'done 1', 'the_first_member_joins');
SELECT is(pg_temp.join('b'), 'wait', 'a_second_one_begins_the_next_generation');
SELECT is(pg_temp.join('a'), 'done 2', 'both_members_join_the_next_generation');
SELECT is(pg_temp.join('c'), 'wait', 'a_third_member_joins_before_the_assignment');
SELECT is(pg_temp.part('b', 2), 'wait', 'a_non_leader_still_waits');
SELECT is(pg_temp.part('a', 2, '{a,b}'), 'done for a', 'the_leader_is_not_rejected');
SELECT is(pg_temp.part('b', 2), 'done for b', 'the_other_member_gets_its_assignment');
SELECT is(pg_temp.part('b', 1), 'wrong_generation', 'of_this_generation_only');
SELECT is((SELECT status FROM classic_group_record_heartbeat('g', 'b', NULL, 2)), 'rebalancing', 'the_next_heartbeat_requests_a_rejoin');

SELECT commit_group_offsets('g', NULL, NULL, true, ARRAY[log_id], '{1}', '{0}', '{NULL}', '{NULL}') FROM topic_definitions \g /dev/null
SELECT results_eq($$SELECT state, member_count, topic, partition, committed, stable_offset FROM list_group_offsets(NULL)$$,
                  $$VALUES ('PreparingRebalance', 3, 't', 1, 0::bigint, 0::bigint)$$, 'only_partitions_with_an_offset_are_listed');
SELECT is((SELECT count(*) FROM list_group_offsets('{other}')), 0::bigint, 'of_the_groups_that_are_named');
SELECT * FROM finish();
ROLLBACK;
