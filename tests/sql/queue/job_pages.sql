-- show_jobs(), show_job() and the counts of show_queue().
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
SELECT no_plan();
SET client_min_messages = error;
SELECT pg_temp.create_topic(t, 1) FROM unnest('{t,big}'::text[]) t \g /dev/null
SELECT configure_queue(g, topic => 't') FROM unnest('{g,other}'::text[]) g \g /dev/null

CREATE FUNCTION pg_temp.listed(_state text, _max_count int DEFAULT 100) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(j ->> 'payload', ' ') FROM show_jobs('g', 't', _state, NULL, NULL, _max_count, 10) p, json_array_elements(p.jobs) j
$$;
CREATE FUNCTION pg_temp.shown(_names text, _letters text DEFAULT NULL) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(concat_ws('/', j.state, j.payload #>> '{}'), ' ')
    FROM unnest(pg_temp.ids(_names)) i, show_job('g', 't', i, _letters, 10) j
$$;
CREATE FUNCTION pg_temp.counts(_group text) RETURNS jsonb LANGUAGE sql AS $$
  SELECT (topic_details -> 0 -> 'states')::jsonb FROM show_queue(_group)
$$;

SELECT pg_temp.publish('t', 'late', '3 h'), pg_temp.publish('t', 'never', '2 h'), pg_temp.publish('t', 'soon', '1 h') \g /dev/null
SELECT pg_temp.publish('t', 'done dead run backoff due new'), relay_outbox(), pg_temp.take('g', 't', 5) \g /dev/null
SELECT pg_temp.acknowledge('g', 'done'), reject(pg_temp.receipt('g', 'dead')), retry(pg_temp.receipt('g', 'backoff'), '1 h'),
       retry(pg_temp.receipt('g', 'due'), '0'), cancel_job('g', 't', pg_temp.id('never')), relay_outbox() \g /dev/null

SELECT is(ARRAY(SELECT pg_temp.listed(s) FROM unnest('{scheduled,waiting,running,retrying}'::text[]) s),
          '{soon late,new,run,backoff due}', 'jobs_are_listed_by_state');
SELECT is(pg_temp.counts('g'), '{"scheduled": 2, "waiting": 1, "running": 1, "retrying": 2}', 'the_counts_agree_with_the_lists');
SELECT is((SELECT states::jsonb FROM show_queues('{g}', NULL, NULL, true, 0, 10)), pg_temp.counts('g'), 'so_does_the_list_of_queues');
SELECT is(pg_temp.counts('other') -> 'scheduled', '3', 'a_cancelled_job_stays_scheduled_in_other_queues');
SELECT is(pg_temp.listed('scheduled', 1), 'soon', 'the_jobs_that_are_due_first_are_listed');
SELECT pg_temp.publish('t', 'pending') \g /dev/null
SELECT is(pg_temp.listed(NULL), 'run backoff due new pending soon late', 'all_states_are_listed_by_default');
SELECT is(pg_temp.shown('done dead run due new pending soon never'),
          'completed/done dead/dead running/run retrying/due waiting/new waiting/pending scheduled/soon cancelled/never',
          'a_job_has_its_payload_in_every_state');
SELECT configure_queue('b', topic => 'big') \g /dev/null
SELECT is_empty($$SELECT FROM show_job('b', 'big', pg_temp.id('soon'), NULL, 10)$$,
                'a_job_of_another_topic_is_not_shown');

SELECT relay_outbox('infinity') \g /dev/null
SELECT is(ARRAY[pg_temp.counts('g') -> 'scheduled', pg_temp.counts('other') -> 'scheduled'], '{0,0}', 'due_jobs_are_not_scheduled');
SELECT pg_temp.delete_records('t', 2) \g /dev/null
SELECT is(pg_temp.shown('dead'), 'dead', 'a_deleted_record_is_not_shown');
SELECT is(pg_temp.shown('dead', 't.dlq'), 'dead/dead', 'its_dead_letter_is');
SELECT redrive('g', 't') \g /dev/null
SELECT is(pg_temp.shown('dead'), 'waiting/dead', 'and_so_is_its_redriven_copy');

-- Cost
CREATE FUNCTION pg_temp.grow(_batches int) RETURNS void LANGUAGE sql AS $$
  SELECT count(pg_temp.append('big', array_fill('x'::text, '{100}'))) FROM generate_series(1, _batches)
$$;
CREATE FUNCTION pg_temp.cost() RETURNS int LANGUAGE sql AS $$
  SELECT pg_temp.buffers($q$SELECT count(*) FROM unnest('{NULL,scheduled,waiting,running,retrying}'::text[]) s,
                                                 show_jobs('b', 'big', s, NULL, NULL, 10, 10)$q$)
$$;
SELECT pg_temp.grow(20) \g /dev/null
SELECT pg_temp.cost() AS small \gset
SELECT pg_temp.grow(300) \g /dev/null
SELECT cmp_ok(pg_temp.cost(), '<', 2 * :small, 'the_cost_of_a_list_does_not_depend_on_the_backlog');
SELECT * FROM finish();
ROLLBACK;
