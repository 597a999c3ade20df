-- job_cancellations: returns a row for each queue in which a writer of the topic has cancelled or discarded a record.
--
-- Tables:    job_outcomes (read).
--
-- Such a record gives up its idempotency key. That changes what all groups receive, so the right to read does not suffice.
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.job_cancellations(_log_id bigint, _id bigint)
RETURNS TABLE (group_id bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT o.group_id
    FROM pgcursus_internal.job_outcomes o
   WHERE o.log_id = _log_id AND o.job_id = _id AND o.outcome IN ('cancelled', 'discarded') AND o.releases_key
  OFFSET 0  -- one lookup for each record, whatever the statistics
$$;
