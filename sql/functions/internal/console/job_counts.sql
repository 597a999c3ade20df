-- job_counts: converts the counts of queue_backlog() to a JSON object with a member for each state of the view jobs.
CREATE OR REPLACE FUNCTION pgcursus_internal.job_counts(_scheduled bigint, _waiting bigint, _running bigint, _retrying bigint)
RETURNS json
LANGUAGE sql STABLE
AS $$
  SELECT json_build_object('scheduled', _scheduled, 'waiting', _waiting, 'running', _running, 'retrying', _retrying)
$$;
