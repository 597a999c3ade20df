-- change_jobs(): which jobs a selection changes, and its pages.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic('t', 1), configure_queue('q', topic => 't') \g /dev/null

-- Adds jobs of a task, and leaves them dead, retrying or waiting. Waiting ones must come last.
CREATE FUNCTION pg_temp.add(_task text, _count int, _state text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM publish_now('t', 'k', 'v', event_type => _task) FROM generate_series(1, _count);
  IF _state <> 'waiting' THEN
    PERFORM CASE _state WHEN 'dead' THEN reject(receipt) ELSE retry(receipt, '1 hour') END FROM take('q', 't', _count);
  END IF;
END
$$;
CREATE FUNCTION pg_temp.ids(_state text, _task text DEFAULT NULL) RETURNS bigint[] LANGUAGE sql AS $$
  SELECT ARRAY(SELECT j.id FROM list_jobs('q', 't', _state, _task, 1000) p, unnest(p.jobs) j)
$$;
-- Calls change_jobs() up to the last page, and sums up the results.
CREATE FUNCTION pg_temp.change(_action text, _task text) RETURNS text LANGUAGE sql AS $$
  WITH RECURSIVE steps AS (
    SELECT c.* FROM change_jobs('q', 't', _action, event_type => _task, all_jobs => _task IS NULL) c
     UNION ALL
    SELECT c.*
      FROM (SELECT s.next_page FROM steps s WHERE s.next_page IS NOT NULL OFFSET 0) s,
           change_jobs('q', 't', _action, event_type => _task, all_jobs => _task IS NULL, page => s.next_page) c)
  SELECT format('%s changed, %s skipped, in %s calls', sum(changed), sum(skipped), count(*)) FROM steps
$$;
SELECT pg_temp.add('a', 250, 'dead'), pg_temp.add('b', 5, 'dead'), pg_temp.add('a', 210, 'retrying'), pg_temp.add('b', 3, 'retrying'),
       pg_temp.add('c', 2, 'waiting') \g /dev/null

SELECT throws_ok(format($$SELECT change_jobs('q', 't', 'cancel'%s)$$, selection), '22023', NULL, 'there_must_be_one_selection' || selection)
  FROM unnest(ARRAY['', ', ids => NULL', ', all_jobs => NULL', $$, '{1}', 'a'$$, $$, '{1}', all_jobs => true$$]) selection;
SELECT throws_ok($$SELECT change_jobs('q', 't', 'redo', '{1}')$$, '22023', NULL, 'an_unknown_action_is_rejected');
SELECT throws_ok($$SELECT change_jobs('q', 't', 'discard', all_jobs => true, page => 'log:0:0')$$, '22023', NULL, 'so_is_a_foreign_page');
SELECT is(change_jobs('q', 't', 'discard', '{}')::text, '(0,0,)', 'no_ids_select_no_job');

SELECT (pg_temp.ids('dead', 'b'))[1] AS dead, (pg_temp.ids('retrying', 'b'))[1] AS retrying, (pg_temp.ids('waiting'))[1] AS waiting \gset
SELECT is(change_jobs('q', 't', 'cancel', ARRAY[:dead]::bigint[])::text, '(0,1,)', 'a_dead_job_is_not_cancelled');
SELECT is(change_jobs('q', 't', 'discard', ARRAY[:retrying]::bigint[])::text, '(0,1,)', 'a_retrying_job_is_not_discarded');
SELECT is(change_jobs('q', 't', 'retry', ARRAY[:dead, :waiting]::bigint[], state => 'retrying')::text, '(0,2,)', 'a_state_narrows_the_ids');
SELECT is(change_jobs('q', 't', 'retry', ARRAY[:dead, :retrying, :waiting, :dead, NULL]::bigint[])::text, '(2,1,)',
          'a_retry_applies_to_dead_and_retrying_jobs');

SELECT is(pg_temp.change('retry', 'a'), '460 changed, 0 skipped, in 4 calls', 'a_task_is_retried_page_by_page');
SELECT is(cardinality(pg_temp.ids('dead')), 4, 'other_tasks_stay_dead');
SAVEPOINT with_dead_jobs;
SELECT run_job_now('q', 't', id) FROM unnest(pg_temp.ids('retrying')) id \g /dev/null
SELECT count(*) FROM take('q', 't', 1000) \g /dev/null
SELECT change_jobs('q', 't', 'retry', event_type => 'b')::text AS first_call \gset
ROLLBACK TO with_dead_jobs;
SELECT is(:'first_call'::text, '(4,0,)', 'without_retrying_jobs_the_first_call_retries_dead_ones');
SELECT is(pg_temp.change('discard', NULL), '4 changed, 0 skipped, in 1 calls', 'all_dead_jobs_are_discarded');
SELECT is(pg_temp.change('cancel', NULL), '466 changed, 0 skipped, in 3 calls', 'all_other_jobs_are_cancelled');
SELECT is(pg_temp.ids(NULL), '{}', 'none_remains');


SELECT publish_now('t', payload => 'x', event_type => 'twice') \g /dev/null
SELECT pg_temp.ids('waiting', 'twice') AS twice \gset
SELECT is(change_jobs('q', 't', 'cancel', :'twice')::text, '(1,0,)', 'a_cancellation_is_a_change');
SELECT is(change_jobs('q', 't', 'cancel', :'twice')::text, '(0,1,)', 'a_second_one_is_not');
SELECT is(cancel_jobs('q', 't', :'twice'), 1::bigint, 'but_the_job_still_counts_as_cancelled');
SELECT * FROM finish();
ROLLBACK;
