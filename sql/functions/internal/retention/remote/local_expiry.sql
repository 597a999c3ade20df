-- local_expiry: when a closed segment exceeds the local limits of its tiered topic.
--
-- Arguments: _topic; _segment; _bytes_after  the size of the partition's later records.
-- Returns:   the time; -infinity if it exceeds the size limit; NULL: not without appends.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.local_expiry(
  _topic pgcursus_internal.topic_definitions, _segment pgcursus_internal.log_segments, _bytes_after bigint)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT CASE WHEN _bytes_after >= r.size_limit THEN '-infinity' ELSE segment_time(_segment, clock_timestamp()) + r.period END
            FROM local_retention_rules(_topic) r);
END
$$;
