-- offset_at_time: offset_at_timestamp() for a timestamptz.
--
-- Arguments: _log_id, _partition, _time.
-- Returns:   as offset_at_timestamp().
-- Errors:    none.
-- Tables:    as offset_at_timestamp().
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_at_time(_log_id bigint, _partition int, _time timestamptz)
RETURNS bigint
LANGUAGE sql STABLE STRICT SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT offset_at_timestamp(_log_id, _partition, extract(epoch FROM _time) * 1000)
$$;
