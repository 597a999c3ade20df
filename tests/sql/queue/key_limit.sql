-- max_running_per_key. The first letter of a job's name is its key.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
SELECT no_plan();
SET client_min_messages = error;
CREATE FUNCTION pg_temp.queue(_name text, _limit int, _jobs text) RETURNS void LANGUAGE sql AS $$
  SELECT create_topic(_name, 1), configure_queue(_name, topic => _name, lease => '1 h', max_running_per_key => _limit);
  SELECT pg_temp.publish(_name, _jobs), relay_outbox();
$$;
CREATE FUNCTION pg_temp.take(_name text) RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.take(_name, _name) || coalesce((SELECT ' !' || min(invariant) FROM queue_violations()), '')
$$;

SELECT pg_temp.queue('q', 2, 'a1 a2 a3 b1 _1 _2 _3 a4 a5 a6 a7 a8 a9') \g /dev/null
SELECT is((SELECT max_running_per_key FROM queue_configs WHERE "group" = 'q'), 2, 'the_setting_reads_back');
SELECT throws_ok(format('SELECT configure_queue(''q'', max_running_per_key => %s)', n), '22023', NULL, 'rejects_' || n) FROM unnest('{0,-2,1001}'::int[]) n;
SELECT is(set_group_configs('q', '{"share.isolation.level": "read_uncommitted"}', false, false),
          'share.max.running.jobs.per.key requires share.isolation.level=read_committed', 'it_needs_committed_records');

SELECT is(pg_temp.take('q'), 'a1 a2 b1 _1 _2 _3', 'two_jobs_of_each_key_run_and_all_without_a_key');
SELECT is(pg_temp.take('q') || pg_temp.status('q', 'q', 'a3 a6'), 'waiting/0 waiting/0', 'the_others_wait');
SELECT is((SELECT (waiting, running)::text FROM queue_backlogs WHERE topic = 'q'), '(7,6)', 'and_are_counted');
SELECT pg_temp.acknowledge('q', 'a2 b1 _1 _2 _3') \g /dev/null
SELECT is(pg_temp.take('q'), 'a3', 'any_job_frees_a_slot');
SELECT release(pg_temp.receipt('q', 'a3')) \g /dev/null
SELECT is(pg_temp.take('q'), 'a3', 'a_released_job_keeps_its_place');
SELECT retry(pg_temp.receipt('q', 'a1'), '1 s'), postpone(pg_temp.receipt('q', 'a3'), '1 h') \g /dev/null
SELECT is(pg_temp.take('q'), 'a4 a5', 'a_backoff_needs_no_slot');
SELECT advance_clock('2 s'), run_job_now('q', 'q', pg_temp.id('a3')) \g /dev/null
SELECT is(pg_temp.take('q') || pg_temp.status('q', 'q', 'a1 a3'), 'retrying/1 waiting/0', 'but_its_job_waits_for_one');
SELECT pg_temp.acknowledge('q', 'a4'), reject(pg_temp.receipt('q', 'a5')), cancel_job('q', 'q', pg_temp.id('a7')) \g /dev/null
SELECT is(pg_temp.take('q'), 'a1 a3', 'before_the_later_jobs');
SELECT redrive('q', 'q') \g /dev/null
SELECT is(pg_temp.take('q'), '', 'a_redriven_job_needs_a_slot');
SELECT advance_clock('2 h') \g /dev/null
SELECT is(pg_temp.take('q'), 'a1 a3', 'an_expired_lease_passes_its_slot_on');

SELECT configure_queue('q', max_running_per_key => 4) \g /dev/null
SELECT is(pg_temp.take('q'), 'a5 a6', 'the_limit_can_be_raised');
SELECT configure_queue('q', max_running_per_key => 1), pg_temp.acknowledge('q', 'a1 a3'), release(pg_temp.receipt('q', 'a5')) \g /dev/null
SELECT is(pg_temp.take('q'), '', 'or_lowered');
SELECT configure_queue('q', max_running_per_key => -1) \g /dev/null
SELECT is(pg_temp.take('q'), 'a5 a8 a9', 'or_removed');

SELECT pg_temp.queue('both', 2, 'c1 c2 c3 c4'), configure_queue('both', ordered => true) \g /dev/null
SELECT is(pg_temp.take('both'), 'c1', 'ordered_overrides_it');
SELECT retry(pg_temp.receipt('both', 'c1'), '1 h'), pg_temp.take('both'), configure_queue('both', ordered => false) \g /dev/null
SELECT is(pg_temp.take('both'), 'c2 c3', 'until_that_is_switched_off');

-- Short steps, in which a backlog is released.
CREATE OR REPLACE FUNCTION pgcursus_internal.keyed_step_jobs() RETURNS int IMMUTABLE RETURN 2;
SELECT pg_temp.queue('steps', 1, 'h1 i1 h2 i2 h3 i3 h4 i4 h5 h6 h7'), pg_temp.take('steps'), configure_queue('steps', max_running_per_key => 3) \g /dev/null
SELECT is((SELECT trim(string_agg(pg_temp.take(left('steps', 5 + 0 * n)), ' ')) FROM generate_series(1, 3) n), 'h2 i2 h3 i3', 'a_higher_limit_is_reached');
SELECT configure_queue('steps', max_running_per_key => -1) \g /dev/null
SELECT is((SELECT string_agg(pg_temp.take(left('steps', 5 + 0 * n)), ', ') FROM generate_series(1, 4) n), 'h4 i4, h5 h6, h7, ', 'and_so_is_the_end');

SELECT pg_temp.queue('turns', 1, 'd1 d2 d3 d4 e1 e2 f1') \g /dev/null
SELECT is((SELECT string_agg(n || left('', pg_temp.acknowledge('turns', n) - 1), ' ')
             FROM generate_series(1, 7) i, pg_temp.take('turns', 'turns', 1 + 0 * i) n),
          'd1 e1 f1 d2 e2 d3 d4', 'the_keys_take_turns');

-- Blocked jobs that share a row.
SELECT pg_temp.queue('shared', 1, 'g1 g2 g3 g4 g5 g6 g7'), pg_temp.take('shared'), pg_temp.acknowledge('shared', 'g1') \g /dev/null
SELECT erase('shared', offsets => '{3}'), pg_temp.delete_records('shared', 2) \g /dev/null
SELECT is(pg_temp.take('shared'), 'g3', 'a_trim_removes_only_some_of_them');
SELECT keep_jobs(g.group_id, t.log_id, 0, 6, now()) > 0, pg_temp.acknowledge('shared', 'g3')
  FROM group_definitions g, topic_definition('shared') t WHERE g.name = 'shared' \g /dev/null
SELECT is((SELECT string_agg(n || left('', pg_temp.acknowledge('shared', n) - 1), ' ')
             FROM generate_series(1, 3) i, pg_temp.take('shared', 'shared', 9 + 0 * i) n),
          'g5 g6 g7', 'so_do_an_erasure_and_a_copy');

SELECT is_empty('SELECT * FROM queue_violations()');
SELECT * FROM finish();
ROLLBACK;
