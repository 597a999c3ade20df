-- join_headers: concatenates two header blocks.
--
-- Arguments: _headers, _more  results of header_block(), or NULL.
-- Returns:   the combined block.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.join_headers(_headers bytea, _more bytea)
RETURNS bytea
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT CASE WHEN _headers IS NULL THEN _more
              WHEN _more IS NULL THEN _headers
              ELSE int4send(int_at(_headers, 1) + int_at(_more, 1)) || substr(_headers, 5) || substr(_more, 5)
         END
$$;
