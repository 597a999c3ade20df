-- delivery_rows: divides the offsets of a delivery among rows of queue_deliveries: one for each job, or one for all.
--
-- Transactions that acknowledge jobs of one row wait for each other, and fail at REPEATABLE READ. There is no SET
-- clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.delivery_rows(_offsets int8multirange, _has_row_per_job boolean)
RETURNS TABLE (offsets int8multirange)
LANGUAGE sql IMMUTABLE ROWS 1
AS $$
  SELECT _offsets WHERE NOT _has_row_per_job AND NOT isempty(_offsets)
   UNION ALL
  SELECT int8multirange(int8range(n, n + 1))
    FROM unnest(_offsets) AS u (r), generate_series(lower(u.r), upper(u.r) - 1) n
   WHERE _has_row_per_job
$$;
