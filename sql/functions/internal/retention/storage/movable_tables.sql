-- movable_tables: the storage tables whose retained rows could begin to move now.
--
-- Arguments: _max_pause  the longest pause after a failed move, which otherwise doubles with each failure.
-- Returns:   the measured newest and closed tables, those with the least to move first.
-- Errors:    none.
-- Tables:    storage_tables (read).
--
-- There are none while a table is being emptied, because its retained rows need space twice until it is truncated.
CREATE OR REPLACE FUNCTION pgcursus_internal.movable_tables(_max_pause interval)
RETURNS SETOF pgcursus_internal.storage_tables
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
BEGIN
  RETURN QUERY
  SELECT s.*
    FROM storage_tables s
   WHERE s.state IN ('newest', 'closed') AND s.needed_bytes IS NOT NULL AND s.step IS DISTINCT FROM 'measure'
     AND (s.move_ended_at BETWEEN _now - least(2 ^ least(s.move_failures, 20) * interval '1 second', _max_pause) AND _now) IS NOT TRUE
     AND NOT EXISTS (SELECT FROM storage_tables o WHERE o.state IN ('moving', 'expired', 'released'))
   ORDER BY s.needed_bytes;
END
$$;
