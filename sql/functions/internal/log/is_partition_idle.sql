-- is_partition_idle: whether a partition has been idle for so long that retention no longer checks it on every pass.
--
-- Arguments: _appended_at  the append time of the partition's last row, or NULL if unknown; _now.
-- Returns:   true if an append must call schedule_retention().
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_partition_idle(_appended_at timestamptz, _now timestamptz)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT (_now - _appended_at < interval '1 minute') IS NOT TRUE
$$;
