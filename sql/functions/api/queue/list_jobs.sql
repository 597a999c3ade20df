-- list_jobs: returns a page of the unsettled or the dead jobs of a work queue.
--
-- Arguments: "group", topic  as in job_status();
--            state       scheduled, waiting, running, retrying or dead; NULL: all but dead;
--            event_type  only the jobs with this event type, which is the task of a Python job; NULL: all;
--            max_jobs    1 to 1000; page  the next_page of the previous call; NULL: the first page.
-- Returns:   jobs       with keys and payloads cut to 256 bytes. Dead jobs are listed newest first. Of the others, those that
--              workers have reached come first, and delayed ones last, in the order in which they are due;
--            next_page  NULL on the last page.
-- Example:   SELECT j.id, j.error FROM pgcursus.list_jobs('mailers', 'mails', 'dead') p, unnest(p.jobs) j;
-- Errors:    as job_status(); insufficient_privilege for dead jobs if the role may not read the dead-letter topic;
--            invalid_parameter_value for an invalid state, max_jobs or page.
-- Tables:    as page_of_jobs().
--
-- A call examines about 10,000 jobs at most, so a page can be short or empty without being the last. A next_page stays valid
-- while the listed jobs are cancelled, redriven or discarded. A job that a worker or the relay moves between two calls can be
-- missed or listed twice, unless both calls are in one REPEATABLE READ transaction.
CREATE OR REPLACE FUNCTION pgcursus.list_jobs(
  "group" text, topic text, state text DEFAULT NULL, event_type text DEFAULT NULL, max_jobs int DEFAULT 100,
  page text DEFAULT NULL, OUT jobs pgcursus.job_details[], OUT next_page text)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _page pg_catalog.record;
BEGIN
  _page := pgcursus_internal.list_jobs_as(pgcursus_internal.caller_ticket(), "group", topic, state, event_type, max_jobs, page);
  jobs := _page.jobs;
  next_page := _page.next_page;
END
$$;
