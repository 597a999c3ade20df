-- schema_id_of: which schema a record was written by, as serialisers note it before the record itself.
--
-- Arguments: _payload  or a key.
-- Returns:   the id; NULL when there is none.
-- Example:   SELECT r."offset", s.subject, s.version FROM pgcursus.read('orders', 0) r
--              JOIN pgcursus.schemas s ON s.schema_id = pgcursus.schema_id_of(r.payload);
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.schema_id_of(_payload bytea)
RETURNS int
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT ('x' || encode(substr(_payload, 2, 4), 'hex'))::bit(32)::int
   WHERE length(_payload) >= 5 AND substr(_payload, 1, 1) = E'\\x00'
$$;
