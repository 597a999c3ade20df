-- Index entries that jobs read, with plans for empty tables. In one transaction, dead entries stay as under an old snapshot.
BEGIN;
\ir ../helpers.sql
\ir ../cost_helpers.sql
\ir ../queue_helpers.sql
SELECT no_plan();
SET client_min_messages = error;

ANALYZE job_outcomes, queue_deliveries, record_ids;

-- Many outcomes in another queue
SELECT create_topic('t', 1), configure_queue('slow', topic => 't') \g /dev/null
SELECT pg_temp.publish('t', '_' || n), relay_outbox(), pg_temp.status('slow', 't', '_' || n), pg_temp.take('slow', 't', 1)
  FROM generate_series(1, 7) n \g /dev/null
SELECT count(publish('t', NULL, 'x'::text)), relay_outbox() FROM generate_series(1, 600) \g /dev/null
SELECT reject(VARIADIC array_agg(receipt)) FROM take('failing', 't', 1000) \g /dev/null
SELECT cmp_ok(pg_temp.reads('job_outcomes', q), '<', 20, name || '_does_not_read_the_dead_jobs_of_other_queues')
  FROM (VALUES ('take', $$SELECT take('slow', 't', 100)$$),
               ('the_view_queues', $$SELECT waiting FROM queues WHERE "group" = 'slow'$$)) AS c (name, q);
SELECT cmp_ok(pg_temp.reads('job_outcomes', q), '<', 300, name || '_does_not_read_all_outcomes')
  FROM (VALUES ('job_status', $$SELECT pg_temp.status('slow', 't', '_7')$$),
               ('redrive', $$SELECT redrive('failing', 't', pg_temp.ids('_7'))$$),
               ('the_relay', $$SELECT publish('t', NULL, 'x'::text), relay_outbox()$$),
               ('the_cleanup', $$SELECT pg_temp.delete_records('t', 5), expire_job_states()$$)) AS c (name, q);

-- An ordered queue with one key and 50 waiting jobs
SELECT create_topic('o', 1), configure_queue('o', ordered => true) \g /dev/null
CREATE FUNCTION pg_temp.reads_after(_jobs int) RETURNS int LANGUAGE plpgsql AS $$
DECLARE
  _step CONSTANT text := $q$SELECT acknowledge(receipt) FROM take('o', 'o', 2)$q$;
BEGIN
  PERFORM count(publish('o', 'k', 'x'::text)), relay_outbox() FROM generate_series(1, _jobs + 1);
  FOR _ IN 1 .. _jobs LOOP
    EXECUTE _step;
  END LOOP;
  RETURN pg_temp.reads('queue_deliveries', _step);
END
$$;
SELECT count(publish('o', 'k', 'x'::text)) FROM generate_series(1, 50) \g /dev/null
SELECT pg_temp.reads_after(10) AS early \gset
SELECT cmp_ok(pg_temp.reads_after(100), '<', :early + 20, 'an_ordered_queue_does_not_read_its_settled_jobs');

SELECT * FROM finish();
ROLLBACK;
