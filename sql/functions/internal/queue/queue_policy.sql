-- queue_policy: returns a queue's settings with their defaults, as one row, even if the queue does not exist.
--
-- Returns:   the columns of queue_settings. from_end and backoff_ms are NULL unless they are set, because their
--            defaults differ between SQL workers and share consumers.
-- Tables:    queue_settings (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_policy(_group text)
RETURNS SETOF pgcursus_internal.queue_settings
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT _group, s.from_end, coalesce(s.max_attempts, 5), coalesce(s.lease_ms, 30000), s.backoff_ms,
         coalesce(s.max_backoff_ms, greatest(s.backoff_ms, 3600000)), coalesce(s.max_hold_ms, 604800000)
    FROM (SELECT) one
    LEFT JOIN pgcursus_internal.queue_settings s ON s.group_name = _group
$$;
