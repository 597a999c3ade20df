-- uses_windows: tests whether a queue's policy lets take() lease any prefetched job without a further check.
CREATE OR REPLACE FUNCTION pgcursus_internal.uses_windows(_policy pgcursus_internal.queue_settings)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT NOT _policy.is_paused AND NOT _policy.is_ordered AND _policy.max_leased IS NULL AND _policy.max_attempts > 1
$$;
