-- A group that SQL workers use keeps its position. If it has lost it, or meets a gap, consume() fails.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic(t, 1) FROM unnest('{t,old,other,gaps}'::text[]) t \g /dev/null
SELECT pg_temp.append(t, '{a,b,c}') FROM unnest('{t,other,gaps}'::text[]) t \g /dev/null

CREATE FUNCTION pg_temp.got(_group text, _topic text DEFAULT 't', _max int DEFAULT 100) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT coalesce(string_agg(text_of(c.payload), ' '), '') FROM consume(_group, _topic, _max) c);
EXCEPTION WHEN object_not_in_prerequisite_state THEN
  RETURN regexp_replace(SQLERRM, ' at [0-9].*', '');
END
$$;
CREATE FUNCTION pg_temp.log(_topic text) RETURNS bigint LANGUAGE sql AS $$ SELECT log_id FROM topic_definition(_topic) $$;
CREATE FUNCTION pg_temp.kafka_commit(_group text, _offset bigint, _topic text DEFAULT 't') RETURNS void LANGUAGE sql AS $$
  SELECT FROM commit_group_offsets(_group, NULL, NULL, false, ARRAY[pg_temp.log(_topic)], '{0}', ARRAY[_offset], NULL, NULL)
$$;
CREATE FUNCTION pg_temp.topics(_group text) RETURNS text LANGUAGE sql AS $$ SELECT topics::text FROM groups WHERE "group" = _group $$;

-- Expiry.
SELECT pg_temp.kafka_commit(g, 1) FROM unnest('{moved,committing,unused}'::text[]) g \g /dev/null
SELECT is(pg_temp.got('moved'), 'b c', 'a_worker_continues_from_the_offset_of_a_kafka_client');
SELECT commit_offset('committing', 't', 0, 2), pg_temp.got('reset') \g /dev/null
SELECT pg_temp.kafka_commit('reset', 2), advance_clock('1 ms') \g /dev/null
SELECT is((expire_groups(0)).done, 1::bigint, 'only_the_group_that_sql_never_used_expires');
SELECT is(pg_temp.got('moved'), '', 'a_group_that_consume_has_used_keeps_its_offsets');
SELECT is(pg_temp.got('committing'), 'c', 'so_does_one_that_commit_offset_has_used');
SELECT is(pg_temp.got('reset'), 'c', 'so_does_a_group_of_workers_that_a_kafka_tool_has_reset');

-- Lost offsets.
SELECT is(pg_temp.got('unused'),
          'group "unused" cannot continue in partition 0 of topic "t": its committed offset 1 expired or was deleted',
          'an_expired_group_does_not_start_again');
SELECT commit_offset('unused', 't', 0, 1) \g /dev/null
SELECT is(pg_temp.got('unused'), 'b c', 'it_continues_from_a_chosen_offset');
SELECT remove_group('moved') \g /dev/null
SELECT alike(pg_temp.got('moved'), '%its committed offset 3 expired or was deleted', 'a_deleted_group_does_not_start_again');
SELECT is(pg_temp.got('moved', 'other'), 'a b c', 'its_name_can_be_used_for_another_topic');
SELECT remove_offsets('reset', ARRAY[pg_temp.log('t')], '{0}') \g /dev/null
SELECT alike(pg_temp.got('reset'), '%its committed offset 3 expired or was deleted', 'a_deleted_offset_is_reported_too');
SELECT count(*) FROM reset_offset('reset', 't', NULL, 'earliest') \g /dev/null
SELECT is(pg_temp.got('reset'), 'a b c', 'an_administrator_can_replay_the_topic');

SELECT pg_temp.kafka_commit(g, 1, t) FROM unnest('{by_commit,by_reset}'::text[]) g, unnest('{t,other}'::text[]) t \g /dev/null
SELECT remove_group('by_commit'), remove_group('by_reset') \g /dev/null
SELECT commit_offset('by_commit', t, 0, 2), reset_offset('by_reset', t, NULL, '2') FROM unnest('{t,other}'::text[]) t \g /dev/null
SELECT is(pg_temp.got(g) || pg_temp.got(g, 'other'), 'cc', 'a_deleted_group_gets_all_its_topics_back_' || g)
  FROM unnest('{by_commit,by_reset}'::text[]) g;
SELECT throws_ok($$SELECT reset_offset('by_reset', 'gaps', NULL, '2')$$, '22023', NULL, 'but_no_others');
SELECT pg_temp.kafka_commit('ahead', 4) \g /dev/null
SELECT alike(pg_temp.got('ahead'), '%its committed offset 4 is beyond the log end offset 3', 'an_offset_of_another_log_is_reported');

SAVEPOINT tombstones;
SELECT pg_temp.got('long_lived'), pg_temp.kafka_commit('older', 1), pg_temp.kafka_commit('newer', 1) \g /dev/null
DELETE FROM group_definitions WHERE NOT registered;
SELECT remove_group(g), advance_clock('1 ms') FROM unnest('{long_lived,newer,older}'::text[]) g \g /dev/null
SELECT trim_group_tombstones(2) \g /dev/null
SELECT string_agg(name, ' ' ORDER BY name) AS remembered FROM group_definitions WHERE NOT registered \gset
ROLLBACK TO tombstones;
SELECT is(:'remembered', 'long_lived older'::text, 'groups_of_sql_workers_and_recent_deletions_are_remembered_longest');

-- Gaps.
SELECT pg_temp.create_topic('grown', 1) \g /dev/null
SELECT pg_temp.got('early', 'grown') \g /dev/null
SELECT alter_topic('grown', partitions => 2) \g /dev/null
SELECT publish_now('grown', 'k', 'v', 1), trim_partition(pg_temp.log('grown'), 1, 1) \g /dev/null
SELECT alike(pg_temp.got('early', 'grown'), '%partition 1 %offsets 0 to 0 were removed%', 'a_gap_in_a_new_partition_is_reported');
SELECT pg_temp.got('behind', 'gaps', 1), pg_temp.got('idle', 'gaps', 0), pg_temp.got('level', 'gaps', 2) \g /dev/null
SELECT trim_partition(pg_temp.log('gaps'), 0, 2) \g /dev/null
SELECT is(pg_temp.got('behind', 'gaps'),
          'group "behind" cannot continue in partition 0 of topic "gaps": offsets 1 to 1 were removed before it consumed them',
          'removed_records_are_not_skipped');
SELECT alike(pg_temp.got('idle', 'gaps'), '%offsets 0 to 1 were removed%', 'nor_before_the_first_record_of_a_group');
SELECT is(pg_temp.got('level', 'gaps'), 'c', 'a_group_at_the_log_start_offset_continues');
SELECT is(pg_temp.got('new', 'gaps'), 'c', 'a_new_group_starts_there');
SELECT trim_partition(pg_temp.log('gaps'), 0, 3) \g /dev/null
SELECT alike(pg_temp.got('behind', 'gaps'), '%offsets 1 to 2 were removed%', 'the_gap_is_reported_in_an_empty_partition');
SELECT commit_offset('behind', 'gaps', 0, 3) \g /dev/null
SELECT is(pg_temp.got('behind', 'gaps'), '', 'a_commit_accepts_the_gap');
SELECT throws_ok($$SELECT * FROM read('gaps', 0, 2)$$, '22023',
                 'offset 2 has been removed from partition 0 of topic "gaps" (log start offset 3)', 'read_reports_a_gap');
SELECT lives_ok($$SELECT * FROM read('gaps', 0, 0)$$, 'unless_it_starts_at_the_beginning');
SELECT lives_ok($$SELECT * FROM records('gaps', from_offset => 2)$$, 'in_a_query_the_offset_is_only_a_filter');

-- Queues.
SELECT acknowledge(j.receipt) FROM unnest('{deleted,emptied}'::text[]) q, take(q, 't', 2) j \g /dev/null
SELECT remove_group('deleted'), (SELECT count(*) FROM alter_queue_offsets('emptied', '{t}', '{NULL}', '{NULL}', false)) \g /dev/null
SELECT throws_like(format($$SELECT * FROM take(%L, 't')$$, q), '%its start offset 2 was deleted%', q || '_queue_does_not_start_again')
  FROM unnest('{deleted,emptied}'::text[]) q;
SELECT is(pg_temp.error_of(format($$SELECT queue_worker_acquire('deleted', 'w', '{%s}', '{0}', 1, 1, false, 0, 0)$$,
                                  pg_temp.log('t'))) ->> 'code', 'position_lost', 'nor_does_it_for_a_worker_of_a_broker');
SELECT count(*) FROM queue_policy('emptied') p, lock_queue('emptied', '{t}') g,
       acquire_across_partitions(g, work_in_partitions(g, ARRAY[pg_temp.log('t')], '{0}', p), 'member', 1, 1, 1000, true, 0, p) \g /dev/null
SELECT throws_like($$SELECT * FROM take('emptied', 't')$$, '%its start offset 2 was deleted%',
                   'a_share_consumer_that_starts_at_the_end_does_not_hide_the_loss');
SELECT remove_group('emptied') \g /dev/null
SELECT count(*) FROM reset_offset('emptied', 't', NULL, '2') \g /dev/null
SELECT is((SELECT array_agg("offset") FROM take('emptied', 't', 9)), '{2}', 'a_reset_brings_a_deleted_queue_back');
SELECT configure_queue('deleted', topic => 't') \g /dev/null
SELECT is((SELECT count(*) FROM take('deleted', 't', 9)), 0::bigint, 'configuring_it_again_repeats_no_job');

-- Deleting or truncating one of several topics.
SELECT register_group('listed', 'topics', 'old,t'), register_group('matched', 'pattern', 'o*'),
       register_group('single', 'topic', 'old'), pg_temp.kafka_commit('narrowed', 2) \g /dev/null
SELECT register_group('narrowed', 'topic', 'old'), pg_temp.got('listed'), pg_temp.got('matched', 'other') \g /dev/null
SELECT commit_offset('listed', 'old', 0, 0) \g /dev/null
SELECT count(*) FROM truncate_topic('old', 1) \g /dev/null
SELECT is(pg_temp.topics('listed'), '{old,t}', 'a_truncated_topic_stays_in_a_group_with_other_topics');
SELECT is(pg_temp.topics('single'), NULL, 'a_group_without_other_topics_is_removed');
SELECT drop_topic('old') \g /dev/null
SELECT is(ARRAY[pg_temp.topics('listed'), pg_temp.got('listed')], '{"{t}",""}', 'a_list_of_topics_keeps_its_other_offsets');
SELECT is(pg_temp.got('matched', 'other'), '', 'so_does_a_pattern');
SELECT is(pg_temp.got('narrowed'), 'c', 'so_does_a_group_that_no_longer_subscribed_to_the_other_topic');
SELECT pg_temp.create_topic('old', 1) \g /dev/null
SELECT is(register_group('listed', 'topics', 'old,t'), 'old,t', 'a_recreated_topic_can_be_registered_again');
SELECT is(register_group('matched', 'pattern', 'o*'), 'old,other', 'a_pattern_finds_it_again');
SELECT is(pg_temp.got('listed'), '', 'that_keeps_the_offsets_too');
SELECT is(pg_temp.error_of($$SELECT register_group('listed', 'topics', 'other,t')$$) ->> 'code', 'group_differs',
          'the_subscription_is_then_fixed_again');

SELECT drop_topic('t') \g /dev/null
SELECT pg_temp.run_steps('remove_old_logs()'), pg_temp.run_steps('trim_offset_commits()') \g /dev/null
SELECT is_empty('SELECT log_id FROM offset_commits UNION SELECT log_id FROM lost_offsets EXCEPT SELECT log_id FROM topic_definitions',
                'a_deleted_topic_leaves_no_offsets_behind');
SELECT * FROM finish();
ROLLBACK;
