-- retention_period: how long a topic's records are kept.
--
-- Arguments: _retention_ms, _retention_hours  the topic's; _hours  the broker's, where the topic has neither.
-- Returns:   the time; a century for what is kept for ever.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.retention_period(_retention_ms bigint, _retention_hours bigint, _hours bigint)
RETURNS interval
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _retention_ms IS NULL
              THEN least(coalesce(nullif(_retention_hours, 0), _hours), 876600) * interval '1 hour'
              ELSE least(nullif(_retention_ms, -1), 3155760000000) * interval '1 millisecond' END
$$;
