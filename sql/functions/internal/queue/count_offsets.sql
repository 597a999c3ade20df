-- count_offsets: returns the number of offsets in a bounded multirange.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_offsets(_offsets int8multirange)
RETURNS bigint
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE
AS $$
BEGIN
  IF _offsets = multirange(range_merge(_offsets)) THEN  -- without gaps, no query is needed
    RETURN coalesce(upper(_offsets) - lower(_offsets), 0);
  END IF;
  RETURN (SELECT coalesce(sum(upper(r) - lower(r)), 0)::bigint FROM unnest(_offsets) AS u (r));
END
$$;
