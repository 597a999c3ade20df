-- delivery_state: returns the state of the jobs in a row of queue_deliveries, with the columns of job_status().
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.delivery_state(_row pgcursus_internal.queue_deliveries, _now timestamptz)
RETURNS TABLE (state text, attempts int, error text, until timestamptz)
LANGUAGE sql IMMUTABLE ROWS 1
AS $$
  SELECT CASE WHEN _row.leased_until > _now THEN 'running'
              WHEN _row.is_postponed AND _row.available_at > _now THEN 'scheduled'
              WHEN _row.delivery_count > 0 THEN 'retrying'
              ELSE 'waiting' END,
         _row.delivery_count,
         coalesce(_row.last_error, CASE WHEN _row.holder IS NOT NULL AND (_row.leased_until > _now) IS NOT TRUE THEN 'lease expired' END),
         CASE WHEN _row.leased_until > _now THEN _row.leased_until WHEN _row.available_at > _now THEN _row.available_at END
$$;
