-- byte_count_of: the size of a batch's payloads and keys, for record_batches.byte_count.
--
-- Arguments: _payloads, _keys (NULL: no keys).
-- Returns:   the sum of their lengths.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.byte_count_of(_payloads bytea[], _keys bytea[])
RETURNS int
LANGUAGE sql IMMUTABLE PARALLEL SAFE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT coalesce(sum(coalesce(octet_length(r.payload), 0) + coalesce(octet_length(r.key), 0)), 0)::int
    FROM unnest(_payloads, _keys) AS r(payload, key)
$$;
