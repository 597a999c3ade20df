-- scan_outbox: a step of page_of_jobs() through the jobs that wait in the outbox.
--
-- Arguments: _after  the last ID that was examined; _count  how many to examine; _max_bytes  as in unappended_jobs().
-- Returns:   as page_of_jobs() describes. The position is 0 and an ID of the outbox.
-- Tables:    job_outcomes (read), and as next_outbox_ids() and unappended_jobs().
--
-- cancel_queue_job() appends the records up to its job. In the order of the IDs, all of those have been examined.
CREATE OR REPLACE FUNCTION pgcursus_internal.scan_outbox(_group_id bigint, _log_id bigint, _after bigint, _count int, _max_bytes int)
RETURNS TABLE (job pgcursus.job_details, major bigint, minor bigint)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _next CONSTANT record := next_outbox_ids(_log_id, _after, false, _count);
BEGIN
  IF _next.examined_to IS NULL THEN
    RETURN;
  END IF;
  RETURN QUERY
  SELECT u.job, 0::bigint, u.row_id
    FROM unappended_jobs(_log_id, _next.ids, _max_bytes) u
   WHERE NOT EXISTS (SELECT FROM job_outcomes o
                      WHERE o.log_id = _log_id AND o.job_id = (u.job).id AND o.group_id = _group_id
                     OFFSET 0)  -- one lookup for each job
   ORDER BY u.row_id;
  RETURN QUERY SELECT NULL::job_details, 0::bigint, _next.examined_to;
END
$$;
