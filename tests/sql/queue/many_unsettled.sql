-- take() reads no more beside many unsettled jobs, even with plans that were made while the queue was empty.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
ANALYZE queue_deliveries;

CREATE FUNCTION pg_temp.reads() RETURNS numeric LANGUAGE sql AS $$
  SELECT pg_stat_get_xact_tuples_returned(i.indrelid) + sum(pg_stat_get_xact_tuples_returned(i.indexrelid))
    FROM pg_index i WHERE i.indrelid = 'queue_deliveries'::regclass GROUP BY i.indrelid
$$;
-- Leases a job, lets the lease expire, and takes and acknowledges the job again. Returns the rows read.
CREATE FUNCTION pg_temp.redeliver(_name text) RETURNS numeric LANGUAGE plpgsql AS $$
DECLARE
  _before CONSTANT numeric := pg_temp.reads();
  _first  bigint := (SELECT t."offset" FROM take(_name, _name, 1, '1 ms') t);
  _second queued_record;
BEGIN
  PERFORM pg_sleep(0.002);
  SELECT t.* INTO STRICT _second FROM take(_name, _name, 1, '1 h') t WHERE t."offset" = _first;
  PERFORM acknowledge(_second.receipt);
  RETURN pg_temp.reads() - _before;
END
$$;
CREATE FUNCTION pg_temp.reads_beside(_name text, _leased_until timestamptz) RETURNS numeric LANGUAGE plpgsql AS $$
BEGIN
  PERFORM create_topic(_name, 1);
  PERFORM publish_batch_now(_name, NULL::text[], array_fill('x'::text, ARRAY[10]));
  PERFORM pg_temp.redeliver(_name) FROM generate_series(1, 7);
  INSERT INTO queue_deliveries (log_id, partition, group_id, first_offset, delivery_count, offsets, leased_until, available_at)
  SELECT log_id, 0, group_id, -n, 1, int8multirange(int8range(-n, 1 - n)), _leased_until, now() + '1 h'
    FROM topic_definitions JOIN group_definitions USING (name), generate_series(1, 1000) n
   WHERE name = _name;
  RETURN pg_temp.redeliver(_name);
END
$$;

SELECT cmp_ok(pg_temp.reads_beside('leased', now() + '1 h'), '<', 200::numeric, 'take_does_not_read_the_leased_jobs');
SELECT cmp_ok(pg_temp.reads_beside('retrying', NULL), '<', 200::numeric, 'take_does_not_read_the_jobs_in_backoff');
SELECT * FROM finish();
ROLLBACK;
