-- unappended_cancellations: returns the jobs of a topic that a queue has cancelled and that have not reached the log.
--
-- Tables:    partition_states, job_outcomes (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.unappended_cancellations(_group_id bigint, _log_id bigint)
RETURNS TABLE (id bigint)
LANGUAGE sql STABLE
AS $$
  SELECT c.job_id
    FROM pgcursus_internal.partition_states p
   CROSS JOIN LATERAL (
      SELECT o.job_id
        FROM pgcursus_internal.job_outcomes o
       WHERE o.log_id = _log_id AND o.partition = p.partition AND o.group_id = _group_id AND o.record_offset IS NULL
         AND o.outcome = 'cancelled'
       ORDER BY o.record_offset) c  -- selects the index
   WHERE p.log_id = _log_id
$$;
