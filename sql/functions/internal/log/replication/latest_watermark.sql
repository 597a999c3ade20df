-- latest_watermark: a partition's current row in high_watermarks.
--
-- Arguments: _log_id, _partition.
-- Returns:   at most one row.
-- Errors:    none.
-- Tables:    high_watermarks (read).
--
-- PostgreSQL inlines this function into the calling query, which a SET clause would prevent.
CREATE OR REPLACE FUNCTION pgcursus_internal.latest_watermark(_log_id bigint, _partition int)
RETURNS SETOF pgcursus_internal.high_watermarks
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT w.*
    FROM pgcursus_internal.high_watermarks w
   WHERE w.log_id = _log_id AND w.partition = _partition
   ORDER BY w.version DESC, w.high_watermark DESC
   LIMIT 1
$$;
