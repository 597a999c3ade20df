-- take() reads no more beside many unsettled jobs, even with plans that were made while the queue was empty.
BEGIN;
\ir ../helpers.sql
\ir ../cost_helpers.sql
SELECT no_plan();
ANALYZE queue_deliveries;

-- Leases a job, lets the lease expire, and takes and acknowledges the job again.
CREATE FUNCTION pg_temp.redeliver(_name text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  _first  CONSTANT bigint := (SELECT t."offset" FROM take(_name, _name, 1, '1 ms') t);
  _second queued_record;
BEGIN
  PERFORM advance_clock('2 ms');
  SELECT t.* INTO STRICT _second FROM take(_name, _name, 1, '1 h') t WHERE t."offset" = _first;
  PERFORM acknowledge(_second.receipt);
END
$$;
-- The rows that this reads beside 1,000 jobs that are leased, or in a backoff.
CREATE FUNCTION pg_temp.reads_beside(_name text, _backoff interval) RETURNS int LANGUAGE plpgsql AS $$
BEGIN
  PERFORM create_topic(_name, 1);
  PERFORM publish_batch_now(_name, NULL::text[], array_fill('x'::text, ARRAY[1010]));
  PERFORM CASE WHEN _backoff IS NOT NULL THEN retry(t.receipt, _backoff) END FROM take(_name, _name, 1000, '1 h', concurrent => true) t;
  PERFORM pg_temp.redeliver(_name);
  -- Many leases are all read once in a while. However slow the machine is, that is not now.
  UPDATE queue_positions SET tighten_at = clock_timestamp() + interval '59 s' WHERE tighten_at > '-infinity';
  RETURN pg_temp.reads('queue_deliveries', format('SELECT pg_temp.redeliver(%L)', _name));
END
$$;

SELECT cmp_ok(pg_temp.reads_beside('leased', NULL), '<', 200, 'take_does_not_read_the_leased_jobs');
SELECT cmp_ok(pg_temp.reads_beside('retrying', '1 h'), '<', 200, 'take_does_not_read_the_jobs_in_backoff');
SELECT * FROM finish();
ROLLBACK;
