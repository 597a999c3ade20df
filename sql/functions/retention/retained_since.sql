-- retained_since: the time before which a topic's records are too old to be kept.
--
-- Arguments: _retention_ms, _retention_hours  the topic's; _hours  the broker's, where the topic has neither.
-- Returns:   the time; a century ago for what is kept for ever.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.retained_since(_retention_ms bigint, _retention_hours bigint, _hours bigint)
RETURNS timestamptz
LANGUAGE sql VOLATILE
AS $$
  SELECT clock_timestamp() - CASE WHEN _retention_ms IS NULL
                                  THEN least(coalesce(nullif(_retention_hours, 0), _hours), 876600) * interval '1 hour'
                                  ELSE least(nullif(_retention_ms, -1), 3155760000000) * interval '1 millisecond' END
$$;
