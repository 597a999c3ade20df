-- commit_offset(): offset commits by SQL clients.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic(t, n) FROM (VALUES ('t', 2), ('u', 1)) AS v (t, n) \g /dev/null
SELECT pg_temp.append('t', array_fill('x'::text, '{10}'), p) FROM generate_series(0, 1) p \g /dev/null

SELECT lives_ok($$SELECT commit_offset('g', 't', 0, 5)$$, 'a_new_group_is_registered');
SELECT is(pg_temp.committed('g', 't'), 5::bigint, 'the_new_group_has_the_committed_offset');
SELECT lives_ok($$SELECT commit_offset('g', 't', 0, 5)$$, 'again_is_accepted');
SELECT throws_like($$SELECT commit_offset('g', 't', 0, 4)$$, '%current=5 got=4%', 'a_committed_offset_never_decreases');
SELECT throws_like($$SELECT commit_offset('g', 't', 0, 11)$$, 'offset 11 is beyond the end of partition 0 of topic "t" (log end offset 10)',
                   'nothing_beyond_the_end_is_committed');
SELECT throws_ok(r.statement, r.state::char(5), NULL, r.name)
  FROM (VALUES ($$SELECT commit_offset('g', 'nope', 0, 5)$$, '42704', 'an_unknown_topic_is_rejected'),
               ($$SELECT commit_offset('g', 't', 2, 5)$$, '22023', 'an_unknown_partition_is_rejected'),
               ($$SELECT commit_offset('g', 't', NULL, 5)$$, '22023', 'a_null_partition_is_rejected'),
               ($$SELECT commit_offset('g', 't', 0, -1)$$, '22023', 'a_negative_offset_is_rejected'),
               ($$SELECT commit_offset('g', 't', 0, NULL)$$, '22023', 'a_null_offset_is_rejected'),
               ($$SELECT commit_offset('a b', 't', 0, 1)$$, '22023', 'a_blank_in_the_name_is_rejected'),
               ($$SELECT commit_offset(NULL, 't', 0, 1)$$, '22023', 'a_null_name_is_rejected'),
               ($$SELECT commit_offset('g', 'u', 0, 1)$$, '22023', 'another_topic_is_rejected'),
               ($$SELECT commit_offset('g', 't', 0, 9, 'm')$$, '22023', 'a_member_needs_its_generation'))
       AS r (statement, state, name);
SELECT pg_temp.join_group('g', 'm', 't') \g /dev/null
SELECT throws_ok($$SELECT commit_offset('g', 't', 0, 9)$$, '55006', NULL, 'only_members_may_commit_to_a_group_with_members');
SELECT lives_ok(format('SELECT commit_offset(%L, %L, 1, 9, %L, 1)', 'g', 't', pg_temp.member('g', 'm')),
                'a_member_commits_its_assigned_partitions');
SELECT throws_like(format('SELECT commit_offset(%L, %L, 1, 10, %L, 0)', 'g', 't', pg_temp.member('g', 'm')),
                   '%wrong_generation%', 'an_old_generation_is_rejected');
SELECT * FROM finish();
ROLLBACK;
