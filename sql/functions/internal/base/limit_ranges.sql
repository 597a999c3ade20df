-- limit_ranges: returns a superset of some offsets or times that has at most about twice _count ranges.
--
-- If there are more, only the widest gaps stay, between _count ranges.
CREATE OR REPLACE FUNCTION pgcursus_internal.limit_ranges(_ranges anymultirange, _count int)
RETURNS anymultirange
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
  _bytes_each CONSTANT int := 21;
BEGIN
  IF pg_column_size(_ranges) <= 2 * _count * _bytes_each THEN
    RETURN _ranges;
  END IF;
  RETURN (SELECT multirange(range_merge(_ranges)) - range_agg(w.gap)
            FROM (SELECT g.gap
                    FROM unnest(multirange(range_merge(_ranges)) - _ranges) AS g (gap)
                   ORDER BY upper(g.gap) - lower(g.gap) DESC
                   LIMIT _count - 1) w);
END
$$;
