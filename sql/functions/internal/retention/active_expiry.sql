-- active_expiry: when retention closes the active segment of a partition in order to remove it.
--
-- Arguments: _cleaner  the partition's cleaner state; the other arguments are the columns of retention_rules().
-- Returns:   the time at which all its records have expired; -infinity under retention.bytes=0; NULL when it is empty,
--            or the topic has no such limits.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.active_expiry(
  _cleaner pgcursus_internal.cleaner_states, _period interval, _size_limit bigint)
RETURNS timestamptz
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN _cleaner.active_since IS NULL THEN NULL
              WHEN _size_limit = 0 THEN '-infinity'
              ELSE _cleaner.last_appended_at + pgcursus_internal.bounded_interval(_cleaner.timestamp_lead_ms) + _period END
$$;
