-- Classic groups: rebalance deadlines, static members and protocol changes. The request and response sequences are in
-- tests/vectors/kafka.json.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic('t', 2) \g /dev/null

-- Joins a group and returns the outcome, such as 'done 3 led by a: a b'. A new member gets the id that it requests.
CREATE FUNCTION pg_temp.join_classic(_group text, _member text, _instance text DEFAULT NULL, _type text DEFAULT 'consumer',
  _is_new boolean DEFAULT false, _format text DEFAULT 'classic', _protocols text[] DEFAULT '{range}')
RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', a.status, a.generation, 'led by ' || a.leader_id || ':', array_to_string(a.members, ' '))
    FROM classic_group_join_member(_group, CASE WHEN _is_new THEN '' ELSE _member END, _member, _instance, 'client', '/host', 600000, 3600000,
                   _format, _type, _protocols, ARRAY['\x01'::bytea], '{t}', false, true, 0) a
$$;
CREATE FUNCTION pg_temp.sync(_group text, _member text, _generation bigint, _members text[] DEFAULT '{}')
RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', a.status, convert_from(a.assignment, 'UTF8'))
    FROM classic_group_sync_member(_group, _member, NULL, _generation, NULL, NULL, _members,
                   ARRAY(SELECT convert_to('for ' || m, 'UTF8') FROM unnest(_members) m)) a
$$;
CREATE FUNCTION pg_temp.pass_deadline(_group text) RETURNS void LANGUAGE sql AS $$
  UPDATE group_definitions SET phase_deadline = clock_timestamp() - interval '1 ms' WHERE name = _group
$$;
CREATE FUNCTION pg_temp.phase(_group text) RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', g.phase, g.generation, CASE WHEN g.phase_deadline < clock_timestamp() THEN 'late' END,
                   (SELECT string_agg(m.member_id, ' ' ORDER BY m.member_id) FROM group_members m WHERE m.group_id = g.group_id))
    FROM group_definitions g WHERE g.name = _group
$$;

-- A rejected join stores nothing.
SELECT is(pg_temp.join_classic('g', 'a', _is_new => true, _type => ''), 'inconsistent', 'a_join_without_a_protocol_type_is_rejected');
SELECT is(pg_temp.join_classic('g', 'a'), 'unknown_member', 'an_unknown_member_is_rejected');
SELECT is((SELECT count(*) FROM group_definitions), 0::bigint, 'a_rejected_join_registers_nothing');

-- Three members, one of which does not rejoin.
SELECT is(pg_temp.join_classic('g', 'a', _is_new => true), 'done 1 led by a: a', 'a_single_member_does_not_wait');
SELECT is(pg_temp.join_classic('g', 'b', _is_new => true), 'wait', 'the_next_one_waits_for_the_first');
SELECT is(pg_temp.join_classic('g', 'a'), 'done 2 led by a: a b', 'the_first_member_rejoins');
SELECT is(pg_temp.sync('g', 'b', 2), 'wait', 'no_assignment_exists_yet');
SELECT is(pg_temp.sync('g', 'a', 2, '{a,b}'), 'done for a', 'the_leader_assigns_partitions');
SELECT is(pg_temp.sync('g', 'b', 2), 'done for b', 'the_other_members_get_their_assignments');
SELECT is(pg_temp.join_classic('g', 'c', _is_new => true), 'wait', 'a_third_member_joins');
SELECT is(pg_temp.join_classic('g', 'a'), 'wait', 'b_is_missing');
SELECT pg_temp.pass_deadline('g');
SELECT is(pg_temp.join_classic('g', 'c'), 'done 3 led by a:', 'at_the_deadline_it_is_removed');
SELECT is(pg_temp.join_classic('g', 'b'), 'unknown_member', 'the_removed_member_is_unknown');
SELECT is(pg_temp.sync('g', 'c', 3), 'wait', 'now_the_leader_does_not_rejoin');
SELECT pg_temp.pass_deadline('g');
SELECT is(pg_temp.sync('g', 'c', 3), 'rebalancing', 'the_other_members_continue_without_the_leader');
SELECT is(pg_temp.join_classic('g', 'c'), 'done 4 led by c: c', 'the_next_generation_has_another_leader');

-- A deadline applies before the request that discovers it.
CREATE FUNCTION pg_temp.miss_rejoin(_group text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_temp.join_classic(_group, m, _is_new => true) FROM unnest('{a,b,c}'::text[]) m;
  PERFORM pg_temp.join_classic(_group, 'a'), pg_temp.sync(_group, 'a', 2, '{a,b,c}');
  PERFORM classic_group_remove_members(_group, '{c}', '{NULL}'), pg_temp.pass_deadline(_group);
END
$$;
SELECT pg_temp.miss_rejoin(g) FROM unnest('{join,heartbeat,sync,delete}'::text[]) g \g /dev/null
SELECT is((SELECT group_state(g) FROM group_definitions g WHERE g.name = 'join'), 'Empty', 'late_members_are_not_described');
SELECT is(pg_temp.join_classic('join', 'a'), 'unknown_member', 'a_late_member_cannot_evict_the_others_and_stay');
SELECT is((classic_group_record_heartbeat('heartbeat', 'b', NULL, 2)).status, 'unknown_member', 'a_late_member_is_not_told_to_rejoin');
SELECT is(pg_temp.sync('sync', 'b', 2), 'unknown_member', 'a_late_member_gets_no_assignment');
SELECT lives_ok($$SELECT remove_group('delete')$$, 'late_members_do_not_occupy_the_group');
SELECT pg_temp.join_classic('leader', 'a', _is_new => true), pg_temp.pass_deadline('leader') \g /dev/null
SELECT is(pg_temp.sync('leader', 'a', 1, '{a}'), 'unknown_member', 'a_late_leader_assigns_nothing');

SELECT pg_temp.join_classic('orphan', m, _is_new => true) FROM unnest('{a,b}'::text[]) m \g /dev/null
SELECT pg_temp.join_classic('orphan', 'a'), pg_temp.sync('orphan', 'b', 2), pg_temp.pass_deadline('orphan') \g /dev/null
SELECT is((classic_group_sync_late('orphan', 'b', NULL, 2, NULL, NULL, '{}', '{}')).status, 'done', 'no_follower_waits_for_a_removed_leader');

SELECT pg_temp.join_classic('tardy', m, 'i' || m, _is_new => true) FROM unnest('{x,y}'::text[]) m \g /dev/null
SELECT pg_temp.join_classic('tardy', 'x', 'ix'), pg_temp.sync('tardy', 'x', 2, '{x,y}') \g /dev/null
SELECT pg_temp.join_classic('tardy', 'x', 'ix'), pg_temp.pass_deadline('tardy'), pg_temp.join_classic('tardy', 'y', 'iy') \g /dev/null
SELECT is(pg_temp.join_classic('tardy', 'x', 'ix'), 'done 4 led by x: x y', 'a_late_static_member_joins_the_next_generation');

SELECT pg_temp.join_group('reused', 'm', 't') \g /dev/null
UPDATE group_definitions SET phase = 'joining', phase_deadline = now() - interval '1 s' WHERE name = 'reused';
SELECT is(count_live_members((lock_group('reused')).group_id), 1::bigint, 'the_deadline_of_a_deleted_group_does_not_apply_to_another_kind');

-- The rebalance waits for a static member until its session timeout.
SELECT pg_temp.join_classic('s', m, 'i' || m, _is_new => true) FROM unnest('{x,y}'::text[]) m \g /dev/null
SELECT pg_temp.join_classic('s', 'x', 'ix') \g /dev/null
SELECT is(pg_temp.phase('s'), 'syncing 2 x y', 'two_static_members_have_joined');
SELECT pg_temp.sync('s', m, 2, '{x,y}') FROM unnest('{x,y}'::text[]) m \g /dev/null
SELECT classic_group_advance(classic_group_begin_join(lock_group('s'), NULL)) \g /dev/null
SELECT pg_temp.pass_deadline('s');
SELECT classic_group_advance(lock_group('s')) \g /dev/null
SELECT is(pg_temp.phase('s'), 'joining 2 x y', 'the_wait_is_extended_if_no_member_has_rejoined');
SELECT is(pg_temp.join_classic('s', 'y', 'iy'), 'wait', 'for_both_of_them');
SELECT is(pg_temp.join_classic('s', 'x', 'ix'), 'done 3 led by x: x y', 'the_members_then_continue_together');

-- Switching the group protocol, and back.
SELECT pg_temp.join_group('moved', 'm', 't') \g /dev/null
SELECT is(pg_temp.join_classic('moved', 'a', _is_new => true), 'inconsistent', 'a_group_with_members_stays_as_it_is');
SELECT leave_group('moved', pg_temp.member('moved', 'm'), 't', NULL) \g /dev/null
SELECT commit_group_offsets('moved', NULL, NULL, false, ARRAY[log_id], '{0}', '{7}', NULL, NULL) FROM topic_definition('t') \g /dev/null
SELECT matches(pg_temp.join_classic('moved', 'a', _is_new => true), '^done \d+ led by a: a$', 'an_empty_one_is_taken_over');
SELECT is(pg_temp.join_classic('moved', 'z', _is_new => true, _format => 'other'), 'inconsistent', 'by_one_kind_of_members');
SELECT is((SELECT p.next_offset FROM fetch_group_offsets('moved', NULL, NULL) p), 7::bigint, 'the_group_keeps_its_offsets');
SELECT is((pg_temp.error_of($$SELECT * FROM join_group('moved', 'm', 't', 30000)$$) ->> 'code') IS NOT NULL, true,
          'it_is_not_taken_back_while_it_has_members');
SELECT is(classic_group_remove_members('moved', '{a}', '{NULL}'), '{NULL}', 'the_members_leave');
SELECT matches(pg_temp.join_group('moved', 'm', 't'), 'm: t:P0 t:P1$', 'the_group_is_taken_back_once_it_is_empty');
SELECT is(pg_temp.committed('moved', 't'), 7::bigint, 'the_group_still_keeps_its_offsets');

SELECT * FROM finish();
ROLLBACK;
