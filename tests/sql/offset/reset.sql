-- reset_offset(): moves a group's committed offset and fences earlier members.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic(t, 2) FROM unnest('{orders,other}'::text[]) t \g /dev/null
SELECT pg_temp.append('orders', array_fill('x'::text, '{10}'), p) FROM generate_series(0, 1) p, generate_series(1, 5) \g /dev/null
-- A batch an hour, the last one now.
UPDATE record_batches SET appended_at = now() - (40 - base_offset) / 10 * interval '1 hour';
SELECT commit_offset('g', 'orders', p, o) FROM (VALUES (0, 30), (0, 42), (1, 7)) AS v (p, o) \g /dev/null

CREATE FUNCTION pg_temp.reset(_target text, _partition int DEFAULT NULL, _force boolean DEFAULT false,
                              _preview boolean DEFAULT false) RETURNS text
LANGUAGE sql AS $$
  SELECT string_agg(format('P%s:%s>%s', r.partition, r.committed, r.next_offset), ' ')
    FROM pgcursus.reset_offset('g', 'orders', _partition, _target, _force, _preview) r
$$;
CREATE FUNCTION pg_temp.both() RETURNS bigint[]
LANGUAGE sql AS $$ SELECT ARRAY[pg_temp.committed('g', 'orders', 0), pg_temp.committed('g', 'orders', 1)] $$;

SELECT is(pg_temp.reset('earliest', _preview => true), 'P0:42>0 P1:7>0', 'a_dry_run_reports_the_offsets');
SELECT is(pg_temp.both(), '{42,7}', 'a_dry_run_changes_nothing');
SELECT is(pg_temp.reset('12', 0), 'P0:42>12', 'a_group_is_reset_to_an_offset');
SELECT is(pg_temp.both(), '{12,7}', 'of_one_partition_only');
SELECT lives_ok($$SELECT commit_offset('g', 'orders', 0, 13)$$, 'commits_continue_from_there');
SELECT is((SELECT array_agg(o.next_offset ORDER BY o.next_offset) FROM offset_commits o WHERE o.partition = 0), '{12,13}',
          'higher_committed_offsets_are_discarded');
SELECT trim_offset_commits() \g /dev/null
SELECT is(pg_temp.both(), '{13,7}', 'trimming_keeps_the_current_offsets');
SELECT is(pg_temp.reset('latest'), 'P0:13>50 P1:7>50', 'a_group_is_reset_to_latest');
SELECT is(pg_temp.reset('earliest'), 'P0:50>0 P1:50>0', 'a_group_is_reset_to_earliest');
SELECT is(pg_temp.reset((now() - h * interval '1 hour')::text, 0, _preview => true), 'P0:0>' || o, 'to_the_time_' || n)
  FROM (VALUES (9.0, 0, 'before_all'), (2.5, 20, 'between_batches'), (2.0, 20, 'of_a_batch'), (-1.0, 50, 'to_come')) AS v (h, o, n);
SELECT is(pg_temp.reset('90 minutes ago', 0, _preview => true), 'P0:0>30', 'a_reset_accepts_a_relative_time');
SELECT is(pg_temp.reset('00:00', 0, _preview => true), pg_temp.reset(current_date::text, 0, _preview => true),
          'a_time_alone_is_today_s');

SELECT throws_ok(format('SELECT * FROM reset_offset(%L, %L, %L, %L)', r.name, r.topic, r.partition, r.target),
                 r.state::char(5), NULL, r.test)
  FROM (VALUES ('nope', 'orders', 0, '1', '42704', 'an_unknown_group_is_rejected'),
               ('g', 'nope', 0, '1', '42704', 'an_unknown_topic_is_rejected'),
               ('g', 'other', 0, '1', '22023', 'a_topic_outside_the_group_is_rejected'),
               ('g', 'orders', 2, '1', '22023', 'an_unknown_partition_is_rejected'),
               ('g', 'orders', 0, '51', '22023', 'an_offset_beyond_the_end_is_rejected'),
               ('g', 'orders', 0, 'soon', '22007', 'a_word_is_rejected'),
               ('g', 'orders', 0, NULL, '22023', 'a_null_target_is_rejected'))
       AS r (name, topic, partition, target, state, test);

-- Relative targets and new groups.
SELECT is((SELECT r.next_offset FROM reset_offset('made', 'orders', 0, '10', create_group => true) r), 10::bigint,
          'a_group_is_created_on_request');
SELECT is((SELECT r.next_offset FROM reset_offset('made', 'orders', 0, s.target, preview => true) r), s.expected::bigint, s.test)
  FROM (VALUES ('-3', 7, 'an_offset_is_shifted_back'), ('+3', 13, 'an_offset_is_shifted_forward'),
               ('+999999999999999999', 50, 'a_shift_stops_at_the_end')) AS s (target, expected, test);

-- Members.
SELECT pg_temp.join_group('g', 'm', 'orders') \g /dev/null
SELECT pg_temp.member('g', 'm') AS m, pg_temp.generation('g') AS n \gset
SELECT is(pg_temp.commit_offsets('g', 'orders', :'m', :n, '{0}', '{40}'), 'committed', 'a_member_keeps_reading');
SELECT throws_ok($$SELECT pg_temp.reset('10')$$, '55006', 'group "g" has active members', 'an_active_group_is_not_reset');
SELECT is(pg_temp.reset('10', 0, _preview => true), 'P0:40>10', 'a_dry_run_is_allowed_on_an_active_group');
SELECT is(pg_temp.reset('10', 0, _force => true), 'P0:40>10', 'force_resets_an_active_group');
SELECT is(pg_temp.commit_offsets('g', 'orders', :'m', :n, '{0}', '{41}')::jsonb ->> 'code', 'member_not_found',
          'a_former_member_cannot_overwrite_it');
SELECT pg_temp.join_group('g', 'm', 'orders') \g /dev/null
SELECT is(pg_temp.commit_offsets('g', 'orders', pg_temp.member('g', 'm'), :n, '{0}', '{41}')::jsonb ->> 'code',
          'wrong_generation', 'the_old_generation_cannot_overwrite_a_reset');
SELECT is(pg_temp.both(), '{10,0}', 'the_reset_offset_is_kept');

-- A consumer that subscribes by pattern also commits by pattern.
SELECT is(pg_temp.committed('g', 'ord*'), 10::bigint, 'a_pattern_of_the_group_s_topic_is_fetched');
SELECT is(pg_temp.commit_offsets('g', 'o?ders', pg_temp.member('g', 'm'), pg_temp.generation('g'), '{0}', '{11}'),
          'committed', 'a_pattern_of_the_topic_is_committed');
SELECT is(pg_temp.committed('g', 'orders'), 11::bigint, 'the_reset_applies_to_the_topic');
SELECT is(pg_temp.error_of($$SELECT fetch_offset('g', 'oth*', 0)$$) ->> 'code', 'topic_not_assigned_to_group',
          'a_pattern_of_another_topic_is_rejected');
SELECT * FROM finish();
ROLLBACK;
