-- count_unappended_jobs: counts the waiting jobs of a queue's topic that no relay has appended to the log yet.
--
-- Returns:   a row for each partition that has such records, in the outbox or among the delayed ones that are due:
--            waiting  those that the queue has not cancelled; oldest_waiting_at  when the first was published or due;
--            due      the delayed records that are due, including cancelled ones.
-- Tables:    partition_states, job_outcomes, delayed_records (read), and as unrelayed_records().
--
-- It reads each of these records once. There are many only while no relay runs. No index has the delayed records of a
-- partition, so a call covers the whole topic.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_unappended_jobs(_group_id bigint, _log_id bigint)
RETURNS TABLE (partition int, waiting bigint, oldest_waiting_at timestamptz, due bigint)
LANGUAGE plpgsql STABLE ROWS 1
AS $$
BEGIN
  RETURN QUERY
  SELECT r.partition, count(*) FILTER (WHERE NOT r.is_cancelled), min(r.since) FILTER (WHERE NOT r.is_cancelled),
         count(*) FILTER (WHERE r.is_delayed)
    FROM (SELECT u.partition, u.since, u.is_delayed,
                 -- The array makes the planner expect few rows, and therefore hash them.
                 u.id IN (SELECT unnest(ARRAY(SELECT c.id FROM unappended_cancellations(_group_id, _log_id) c))) AS is_cancelled
            FROM (SELECT p.partition, coalesce(o.delayed_id, o.id) AS id, o.staged_at AS since, false AS is_delayed
                    FROM partition_states p, unrelayed_records(_log_id, p.partition) o
                   WHERE p.log_id = _log_id
                   UNION ALL
                  SELECT d.partition, d.id, d.deliver_at, true
                    FROM delayed_records d
                   WHERE d.log_id = _log_id AND d.partition >= 0  -- selects the index
                     AND d.deliver_at BETWEEN (SELECT earliest_due_time()) AND statement_timestamp()) u
          OFFSET 0) r
   GROUP BY r.partition;
END
$$;
