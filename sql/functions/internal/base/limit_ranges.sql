-- limit_ranges: returns a superset of some offsets that has at most about twice _count ranges.
--
-- If there are more, only the widest gaps stay, between _count ranges.
CREATE OR REPLACE FUNCTION pgcursus_internal.limit_ranges(_offsets int8multirange, _count int)
RETURNS int8multirange
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
  _range_bytes CONSTANT int := 21;
  _hull        int8multirange;
BEGIN
  IF pg_column_size(_offsets) <= 2 * _count * _range_bytes THEN
    RETURN _offsets;
  END IF;
  _hull := multirange(range_merge(_offsets));
  RETURN _hull - (SELECT range_agg(w.gap)
                    FROM (SELECT g.gap
                            FROM unnest(_hull - _offsets) AS g (gap)
                           ORDER BY upper(g.gap) - lower(g.gap) DESC
                           LIMIT _count - 1) w);
END
$$;
