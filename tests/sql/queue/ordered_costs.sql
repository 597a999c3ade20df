-- The cost of a job in an ordered queue does not depend on the jobs that wait, with plans for empty tables.
-- pytest: gate
BEGIN;
\ir ../helpers.sql
\ir ../cost_helpers.sql
\ir ../queue_helpers.sql
SELECT no_plan();
SET client_min_messages = error;
ANALYZE queue_deliveries;

CREATE FUNCTION pg_temp.fill(_name text, _jobs int, _keys int) RETURNS void LANGUAGE sql AS $$
  SELECT publish_batch_now(_name, array_agg((n % _keys)::text), array_agg(n::text)) FROM generate_series(1, _jobs) n
$$;
-- The rows read for one delivery and its acknowledgement, once the queue has seen its backlog.
CREATE FUNCTION pg_temp.cost(_name text) RETURNS int LANGUAGE plpgsql AS $$
DECLARE
  _step CONSTANT text := format('SELECT acknowledge(VARIADIC array_agg(receipt)) FROM take(%L, %1$L, 3) HAVING count(*) > 0', _name);
BEGIN
  FOR _ IN 1 .. 4 LOOP
    EXECUTE _step;
  END LOOP;
  RETURN pg_temp.reads('queue_deliveries', _step);
END
$$;
SELECT create_topic(q, 1), configure_queue(q, lease => '1 h', ordered => q <> 'redriven')
  FROM unnest('{small,busy,limited,apart,retrying,redriven}'::text[]) q \g /dev/null
SELECT pg_temp.fill('small', 8, 1), pg_temp.cost('small') \g /dev/null

SELECT pg_temp.fill('busy', 900, 1), pg_temp.fill('limited', 900, 1),
       set_group_configs('limited', '{"share.partition.max.record.locks": "100"}', false, false) \g /dev/null
SELECT pg_temp.fill('apart', 900, 1), publish_batch_now('apart', array_fill('z'::text, '{9}'), array_fill('z'::text, '{9}')) \g /dev/null
SELECT pg_temp.fill('retrying', 600, 300), count(retry(receipt, '1 h')) FROM take('retrying', 'retrying', 300) \g /dev/null
SELECT pg_temp.fill('retrying', 600, 300) \g /dev/null
SELECT count(retry(receipt, '1 h')) FROM take('retrying', 'retrying', 300) \g /dev/null
SELECT publish_batch_now('retrying', array_fill('z'::text, '{9}'), array_fill('z'::text, '{9}')) \g /dev/null
SELECT pg_temp.fill('redriven', 600, 2) \g /dev/null
SELECT reject(VARIADIC array_agg(receipt)) FROM take('redriven', 'redriven', 600) \g /dev/null
SELECT configure_queue('redriven', ordered => true), redrive('redriven', 'redriven') \g /dev/null

SELECT cmp_ok(pg_temp.cost(q), '<', 150, 'a_job_does_not_read_the_waiting_ones_' || q)
  FROM unnest('{busy,limited,apart,retrying,redriven}'::text[]) q;
SELECT * FROM finish();
ROLLBACK;
