-- copy_lag_end: when a closed segment may be uploaded (KIP-1241).
--
-- Arguments: as local_expiry().
-- Returns:   the time at which it is old enough, or that of its last record if enough bytes follow it; infinity: not without
--            appends.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.copy_lag_end(
  _topic pgcursus_internal.topic_definitions, _segment pgcursus_internal.log_segments, _bytes_after bigint)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _lag_ms    CONSTANT bigint := coalesce((_topic.configs ->> 'remote.copy.lag.ms')::bigint, 0);
  _lag_bytes CONSTANT bigint := nullif((_topic.configs ->> 'remote.copy.lag.bytes')::bigint, -1);
BEGIN
  RETURN (SELECT CASE WHEN _lag_ms = 0 OR _bytes_after >= coalesce(_lag_bytes, r.size_limit)
                      THEN least(_segment.last_appended_at, now())
                      ELSE coalesce(segment_time(_segment, now()) + CASE _lag_ms WHEN -1 THEN r.period ELSE bounded_interval(_lag_ms) END,
                                    'infinity') END
            FROM local_retention_rules(_topic) r);
END
$$;
