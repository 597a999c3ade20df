-- job_counts: converts the counts of queue_backlog() to a JSON object with a member for each state of the view jobs.
--
-- A job whose backoff or lease has ended is available to workers, so _waiting includes it, but its state is retrying.
CREATE OR REPLACE FUNCTION pgcursus_internal.job_counts(
  _waiting bigint, _in_flight bigint, _delayed bigint, _retrying bigint, _scheduled bigint)
RETURNS json
LANGUAGE sql STABLE
AS $$
  SELECT json_build_object('scheduled', _scheduled, 'waiting', greatest(_waiting + _delayed - _retrying, 0),
                           'running', _in_flight, 'retrying', _retrying)
$$;
