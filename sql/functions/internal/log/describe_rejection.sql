-- describe_rejection: the message for a result of append() that has stored nothing.
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_rejection(_result pgcursus_internal.append_result)
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT coalesce(_result.reason, format('append() returned status %s', _result.status))
$$;
