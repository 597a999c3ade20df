-- decode_zigzag: maps 0, 1, 2, 3, ... to 0, -1, 1, -2, ..., treating _bits as unsigned.
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_zigzag(_bits bigint)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ((_bits >> 1) & 9223372036854775807) # -(_bits & 1)
$$;
