-- plan_housekeeping(): which task runs next, and when.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

UPDATE housekeeping_settings
   SET log_compaction_check_interval_ms = 800, removal_check_interval_ms = 100, log_retention_check_interval_ms = 300000;

-- A schedule in which the tasks are due now, in their order, and the last check was at that time too.
CREATE FUNCTION pg_temp.due(VARIADIC _names text[]) RETURNS housekeeping_schedule LANGUAGE sql AS $$
  SELECT array_agg((name, due_at, due_at, false)::scheduled_task), '{}'::text[], now(), NULL::timestamptz
    FROM unnest(_names) WITH ORDINALITY AS t (name, n), LATERAL (SELECT now() - interval '1 s' / n) AS d (due_at)
$$;
CREATE FUNCTION pg_temp.result(_task text, _columns jsonb) RETURNS housekeeping_result LANGUAGE sql AS $$
  SELECT jsonb_populate_record(NULL::housekeeping_result, '{"done": 0, "more": false, "took": "0"}' || to_jsonb(t) || _columns)
    FROM housekeeping_tasks() t
   WHERE t.name = _task
$$;
CREATE FUNCTION pg_temp.shown(_task text, _wait_us bigint) RETURNS text LANGUAGE sql AS $$
  SELECT format('%s in %s ms', coalesce(_task, 'check'), _wait_us / 1000)
$$;
-- The plan after a step of the first task.
CREATE FUNCTION pg_temp.after(_names text[], _columns jsonb, _is_idle boolean DEFAULT false, _is_stand_in boolean DEFAULT false)
RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.shown(p.task, p.wait_us)
    FROM plan_housekeeping(pg_temp.due(VARIADIC _names), now(), _is_idle, _names[1], pg_temp.result(_names[1], _columns),
                           _is_stand_in => _is_stand_in) p
$$;

SELECT is((SELECT cardinality((p.schedule).tasks) FROM plan_housekeeping(NULL, now(), false, _dormant => '{}') p WHERE p.wait_us = 0),
          (SELECT count(*)::int FROM housekeeping_tasks()), 'a_new_schedule_has_every_task_and_begins_at_once');

-- ---- intervals

SELECT is(pg_temp.after('{compaction}', '{}'), 'compaction in 800 ms', 'a_task_without_work_waits_for_its_interval');
SELECT is(pg_temp.after('{compaction}', '{"due_ms": 300}'), 'compaction in 300 ms', 'a_step_can_report_that_work_is_due_earlier');
SELECT is(pg_temp.after('{compaction}', '{"due_ms": 0}'), 'compaction in 250 ms', 'but_work_that_it_had_to_skip_is_not_polled');
SELECT is(pg_temp.after('{removed_logs}', '{}'), 'removed_logs in 100 ms', 'a_busy_broker_runs_no_task_late');
SELECT is(pg_temp.after('{removed_logs}', '{}', true), 'removed_logs in 1200 ms', 'an_idle_broker_runs_a_task_late_that_may_be');
SELECT is(pg_temp.after('{removed_logs}', '{"done": 1}', true), 'removed_logs in 100 ms', 'unless_it_has_found_work');
SELECT is(pg_temp.after('{compaction}', '{}', true), 'compaction in 800 ms', 'other_tasks_are_never_late');
SELECT is(pg_temp.after('{compaction}', '{}', false, true), 'compaction in 1000 ms', 'maintain_runs_a_task_at_most_once_a_second');
SELECT is((SELECT ((p.schedule).tasks)[1].idle_due_at - now()
             FROM plan_housekeeping(pg_temp.due('retention'), now(), false, 'retention', pg_temp.result('retention', '{}'), _is_stand_in => true) p),
          interval '10 s', 'maintain_bounds_queues_soon_after_a_write');

-- ---- pauses

SELECT is(pg_temp.after('{compaction}', '{"more": true, "took": "20 ms"}'), 'compaction in 60 ms', 'a_pause_follows_each_step');
SELECT is(pg_temp.after('{compaction,retention}', '{"more": true}'), 'retention in 5 ms', 'an_unfinished_task_starves_no_other');
SELECT is(pg_temp.after('{compaction}', '{"more": true, "is_behind": true, "took": "20 ms"}'), 'compaction in 0 ms',
          'a_task_that_is_behind_needs_no_pause');
SELECT is(pg_temp.after('{compaction,retention}', '{"more": true, "is_behind": true}'), 'retention in 0 ms', 'but_lets_the_others_run');
SELECT is((SELECT pg_temp.shown(q.task, q.wait_us)
             FROM plan_housekeeping(pg_temp.due('compaction', 'retention', 'removed_logs'), now(), false, 'compaction',
                                    pg_temp.result('compaction', '{"more": true, "is_behind": true}')) p,
                  plan_housekeeping(p.schedule, now(), false, 'retention', pg_temp.result('retention', '{"took": "20 ms"}')) q),
          'compaction in 0 ms', 'and_runs_in_their_pauses');

-- ---- failures

SELECT ok((SELECT p.task = 'retention' AND p.wait_us BETWEEN 100000 AND 300000
             FROM plan_housekeeping(pg_temp.due('retention'), now(), false, 'retention', _sqlstate => '55P03') p),
          'a_lock_conflict_is_retried_soon');
SELECT is((SELECT pg_temp.shown(p.task, p.wait_us)
             FROM plan_housekeeping(pg_temp.due('removed_logs'), now(), true, 'removed_logs', _sqlstate => 'XX000') p),
          'removed_logs in 1000 ms', 'an_error_is_retried_after_at_least_a_second');

-- ---- checks

SELECT is(pg_temp.after('{retention}', '{}'), 'check in 1000 ms', 'a_busy_broker_checks_every_second');
SELECT is(pg_temp.after('{retention}', '{}', true), 'check in 3000 ms', 'an_idle_one_every_three');
SELECT is(pg_temp.after('{compaction}', '{"more": true, "is_behind": true, "took": "2 s"}'), 'check in 0 ms',
          'no_step_puts_off_a_check');
SELECT is((SELECT ARRAY[p.task, q.task]
             FROM plan_housekeeping(pg_temp.due('sql_listeners'), now(), false, _dormant => '{sql_listeners}') p,
                  plan_housekeeping(p.schedule, now(), false, _dormant => '{}') q),
          '{NULL,sql_listeners}', 'a_dormant_task_sleeps_until_a_check_omits_it');

SELECT * FROM finish();
ROLLBACK;
