-- The backlog of one key neither delays the other keys nor makes a job dearer, although this transaction keeps every dead row.
-- pytest: gate
BEGIN;
\ir ../helpers.sql
\ir ../cost_helpers.sql
SELECT no_plan();
SET client_min_messages = error;
ANALYZE queue_deliveries;

-- A queue with a backlog of _keys keys in turn, and then one job for each of 100 other keys.
CREATE FUNCTION pg_temp.fill(_name text, _limit int, _jobs int, _keys int DEFAULT 1) RETURNS void LANGUAGE sql AS $$
  SELECT create_topic(_name, 1), configure_queue(_name, lease => '1 h', ordered => _limit IS NULL, max_running_per_key => _limit);
  SELECT publish_batch_now(_name, array_agg('hot' || n % _keys), array_agg(n::text)) FROM generate_series(0, _jobs - 1) n GROUP BY n / 2500 ORDER BY n / 2500;
  SELECT publish_batch_now(_name, array_agg(n::text), array_agg(n::text)) FROM generate_series(1, 100) n;
$$;
CREATE FUNCTION pg_temp.work(_name text, _count int) RETURNS SETOF text LANGUAGE sql AS $$
  SELECT text_of(key) FROM take(_name, _name, _count) WHERE acknowledge(receipt) = 1
$$;
-- The jobs of the backlog that one worker runs until it has run the 100 others.
CREATE FUNCTION pg_temp.overtaking(_name text, _count int) RETURNS int LANGUAGE plpgsql AS $$
DECLARE
  _keys text[] := '{}';
  _hot  int := 0;
BEGIN
  WHILE cardinality(_keys) - _hot < 100 AND _hot < 500 LOOP
    _keys := _keys || (SELECT coalesce(array_agg(k), '{hot}') FROM pg_temp.work(_name, _count) k);
    _hot := (SELECT count(*) FROM unnest(_keys) k WHERE k LIKE 'hot%');
  END LOOP;
  RETURN _hot;
END
$$;
-- The rows read for 20 jobs.
CREATE FUNCTION pg_temp.cost(_name text) RETURNS int LANGUAGE sql AS $$
  SELECT pg_temp.reads('queue_deliveries', format('SELECT count(*) FROM generate_series(1, 20) n, pg_temp.work(%L, 1 + 0 * n)', _name))
$$;

SELECT pg_temp.fill('small', 2, 1000), pg_temp.fill('large', 2, 100000), pg_temp.fill('ordered', NULL, 100000), pg_temp.fill('wide', 100, 100000),
       pg_temp.fill('mixed', 2, 12000, _keys => 3), pg_temp.fill('stuck', 2, 100000), pg_temp.fill('failing', 300, 300) \g /dev/null
SELECT cmp_ok(pg_temp.overtaking(q, n), '<', 500, 'the_other_keys_run_first_' || q)
  FROM (VALUES ('small', 1), ('large', 1), ('ordered', 1), ('wide', 50), ('mixed', 10)) AS c (q, n);
SELECT pg_temp.fill('many', 1, 20000, _keys => 200), pg_temp.fill('more', 2, 20000, _keys => 500) \g /dev/null
SELECT is((SELECT count(*) FROM generate_series(1, c.takes) n, pg_temp.work(q, 20 + 0 * n) k WHERE k NOT LIKE 'hot%'), 100::bigint,
          'and_in_the_first_rounds_of_' || q || '_keys')
  FROM (VALUES ('many', 30), ('more', 110)) AS c (q, takes);
SELECT is((SELECT count(*) FROM take('stuck', 'stuck', 200)), 102::bigint, 'one_call_passes_the_backlog');
SELECT is((SELECT waiting::bigint FROM queues WHERE "group" = 'stuck'), 99998::bigint, 'which_is_still_waiting');
SELECT cmp_ok((SELECT count(*) FROM queue_deliveries JOIN topic_definitions t USING (log_id) WHERE t.name = 'stuck'), '<', 300::bigint, 'in_few_rows');

SELECT cmp_ok(pg_temp.reads('queue_deliveries', $$SELECT waiting FROM queues WHERE "group" = 'mixed'$$), '<', 1000, 'counting_does_not_read_a_backlog');

SELECT pg_temp.cost(q) FROM unnest('{small,large,ordered}'::text[]) q \g /dev/null
SELECT pg_temp.cost('small') AS small \gset
SELECT cmp_ok(pg_temp.cost(q), '<=', 2 * :small, 'a_job_does_not_read_the_backlog_' || q) FROM unnest('{large,ordered}'::text[]) q;
SELECT count(*) FROM generate_series(1, 15) n, pg_temp.cost(left('large', 5 + 0 * n)) \g /dev/null
SELECT cmp_ok(pg_temp.cost('large'), '<=', 2 * :small, 'or_the_settled_jobs');

SELECT count(CASE WHEN text_of(key) LIKE 'hot%' THEN retry(receipt, '1 s') ELSE acknowledge(receipt) END) FROM take('failing', 'failing', 400) \g /dev/null
SELECT configure_queue('failing', max_running_per_key => 2), publish_batch_now('failing', array_fill('hot0'::text, '{99}'), array_fill('p'::text, '{99}')) \g /dev/null
SELECT pg_temp.cost('failing') \g /dev/null
SELECT cmp_ok(pg_temp.cost('failing'), '<=', 2 * :small, 'or_the_jobs_in_a_backoff');
SELECT advance_clock('2 s'), take('failing', 'failing', 9) \g /dev/null
SELECT publish_batch_now('failing', array_agg(n::text), array_agg(n::text)) FROM generate_series(1, 60) n \g /dev/null
SELECT pg_temp.cost('failing') \g /dev/null
SELECT cmp_ok(pg_temp.cost('failing'), '<=', 2 * :small, 'or_the_retries_that_wait_for_a_slot');

SELECT configure_queue('stuck', max_running_per_key => -1), count(*) FROM take('stuck', 'stuck', 1) \g /dev/null
SELECT cmp_ok((SELECT count(*) FROM queue_deliveries JOIN topic_definitions t USING (log_id) WHERE t.name = 'stuck'), '<', 11000::bigint,
              'removing_the_limit_releases_a_backlog_in_steps');
SELECT cmp_ok((SELECT count(*) FROM generate_series(1, 3) n, take('stuck', 'stuck', 5000 + 0 * n)), '>', 11000::bigint, 'although_no_job_ends');

SELECT is_empty('SELECT * FROM queue_violations()');
SELECT * FROM finish();
ROLLBACK;
