-- Groups whose members choose their subscriptions and assign the partitions themselves.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic(t, n) FROM (VALUES ('t', 2), ('u', 1)) AS v (t, n) \g /dev/null

-- Creates a group with members, as a protocol handler would.
CREATE FUNCTION pg_temp.make(_group text, _members text[], _topics text[] DEFAULT '{t,u}') RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM add_group_topics(_group, _topics);
  UPDATE group_definitions g
     SET generation = 3, member_format = 'f', protocol_type = 'consumer', protocol = 'range', leader_id = _members[1],
         phase = 'stable', emptied_at = NULL
   WHERE g.name = _group;
  INSERT INTO group_members (group_id, member_id, client_id, client_host, session_timeout_ms, rebalance_timeout_ms,
                             protocols, protocol_metadata, joined_generation, assignment)
  SELECT g.group_id, m, 'client ' || m, 'host', 600000, 3600000, '{sticky,range}', '{s,r}', 3, convert_to(m, 'UTF8')
    FROM group_definitions g, unnest(_members) m WHERE g.name = _group;
END
$$;
CREATE FUNCTION pg_temp.state(_group text) RETURNS text LANGUAGE sql AS $$
  SELECT format('%s %s %s left %s', g.selector, g.generation, coalesce(g.phase, 'empty'),
                round(extract(epoch FROM g.phase_deadline - now()) / 600) * 10)
    FROM group_definitions g WHERE g.name = _group
$$;

SELECT pg_temp.make('g', '{a,b}') \g /dev/null
SELECT is((SELECT (g.selector, g.topics)::text FROM group_definitions g WHERE g.name = 'g'),
          '(members,"{t,u}")', 'subscriptions_are_recorded');
SELECT is((SELECT string_agg(concat_ws('/', l.topic, l.partition, l.member), ' ' ORDER BY l.topic, l.partition)
             FROM group_lag l WHERE l."group" = 'g'), 't/0 t/1 u/0', 'lag_is_shown_without_partition_owners');

-- A member that leaves triggers a rebalance.
SELECT leave_group('g', 'b', 't', NULL) \g /dev/null
SELECT is(pg_temp.state('g'), 'members 3 joining left 60', 'a_leave_begins_a_rebalance');
UPDATE group_definitions SET phase_deadline = now() + interval '30 min' WHERE name = 'g';
SELECT begin_rebalance('g') \g /dev/null
SELECT is(pg_temp.state('g'), 'members 3 joining left 30', 'one_that_is_under_way_keeps_its_deadline');
SELECT leave_group('g', 'a', 't', NULL) \g /dev/null
SELECT is(pg_temp.state('g'), 'members 3 empty left ', 'without_members_it_is_over');
SELECT isnt((SELECT g.emptied_at FROM group_definitions g WHERE g.name = 'g'), NULL, 'the_time_at_which_the_group_became_empty_is_recorded');

-- Each member has its own session timeout.
SELECT pg_temp.make('quiet', '{a,b}') \g /dev/null
UPDATE group_members SET session_timeout_ms = 86400000 WHERE member_id = 'b';
UPDATE group_members SET last_heartbeat = now() - interval '1 hour';
SELECT is((SELECT e.done FROM expire_group_members(30000) e), 1::bigint, 'silent_members_are_removed');
SELECT is((SELECT string_agg(m.member_id || ' ' || g.phase, ',')
             FROM group_definitions g JOIN group_members m USING (group_id) WHERE g.name = 'quiet'),
          'b joining', 'by_their_own_timeouts');

-- The group survives the creation, growth and deletion of topics.
SELECT pg_temp.make('h', '{a}') \g /dev/null
SELECT pg_temp.create_topic('t', 5) \g /dev/null
SELECT is((SELECT (g.partitions, g.generation)::text FROM groups g WHERE g."group" = 'h'), '(6,3)',
          'new_partitions_are_left_to_the_members');
SELECT is(delete_topic('t', false), true, 'a_subscription_does_not_block_topic_deletion');
SELECT is((SELECT (g.topics, g.partitions, g.members)::text FROM groups g WHERE g."group" = 'h'), '({u},1,1)',
          'the_group_continues_without_it');
SELECT pg_temp.create_topic('t', 2) \g /dev/null

-- Switching protocols.
SELECT is(pg_temp.error_of($$SELECT pg_temp.join_group('h', 'x', 'u')$$) ->> 'code', 'no_member_id',
          'another_protocol_cannot_join_while_it_has_members');
SELECT is(pg_temp.error_of($$SELECT register_group('h', 'topic', 'u')$$) ->> 'code', 'no_member_id', 'another_protocol_cannot_register_a_group_that_has_members');
SELECT leave_group('h', 'a', 'u', NULL) \g /dev/null
SELECT (SELECT group_id FROM groups WHERE "group" = 'h') AS id \gset
INSERT INTO offset_commits (group_id, log_id, partition, next_offset)
SELECT :id, t.log_id, 0, 0 FROM topic_definition('u') t;
SELECT is(pg_temp.join_group('h', 'x', 'u'), '4 x: u:P0', 'an_empty_group_is_taken_over_and_its_generation_continues');
SELECT is(ARRAY[(SELECT group_id FROM groups WHERE "group" = 'h'), pg_temp.committed('h', 'u')], ARRAY[:id, 0]::bigint[],
          'its_offsets_stay');
SELECT is((SELECT (g.selector, g.protocol, g.leader_id, g.phase)::text FROM group_definitions g WHERE g.name = 'h'),
          '(topic,,,)', 'nothing_of_the_other_protocol_does');
SELECT is(register_group('g', 'pattern', 'u*'), 'u', 'registering_takes_over_too');

-- Deleting a group, explicitly or by expiry.
SELECT is(pg_temp.error_of($$SELECT remove_group('h')$$) - 'reason', '{"code": "group_in_use", "group": "h"}',
          'a_group_with_members_is_not_removed');
SELECT is(pg_temp.error_of($$SELECT remove_group('nope')$$) ->> 'code', 'group_not_found', 'an_unknown_group_is_not_removed');
SELECT remove_group('g') \g /dev/null
SELECT is(pg_temp.error_of($$SELECT pg_temp.committed('g', 'u')$$) ->> 'code', 'group_not_found', 'a_group_without_members_is_removed');
SELECT pg_temp.make(g, '{}') FROM unnest('{old,committing,young}'::text[]) g \g /dev/null
SELECT pg_temp.make('used', '{a}') \g /dev/null
UPDATE group_definitions SET emptied_at = now() - interval '8 days' WHERE name IN ('old', 'committing', 'used');
UPDATE group_definitions SET emptied_at = now() WHERE name = 'young';
INSERT INTO offset_commits (group_id, log_id, partition, next_offset, committed_at)
SELECT g.group_id, 7, 0, 1, now() - CASE g.name WHEN 'old' THEN 9 ELSE 1 END * interval '1 day'
  FROM group_definitions g WHERE g.name IN ('old', 'committing');
SELECT is((SELECT e::text FROM expire_groups(604800000) e), '(1,f)', 'an_idle_group_expires');
SELECT is((SELECT string_agg(l.name, ' ') FROM list_groups() l), 'committing h quiet used young', 'the_others_stay');
SELECT * FROM finish();
ROLLBACK;
