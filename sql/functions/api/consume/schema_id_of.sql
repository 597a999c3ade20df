-- schema_id_of: extracts the schema ID from a value in the schema registry's wire format.
--
-- Arguments: _payload  a record's payload or key.
-- Returns:   the ID; NULL if the value has no wire-format prefix.
-- Example:   SELECT r."offset", s.subject, s.version FROM pgcursus.read('orders', 0) r
--              JOIN pgcursus.schemas s ON s.schema_id = pgcursus.schema_id_of(r.payload);
CREATE OR REPLACE FUNCTION pgcursus.schema_id_of(_payload bytea)
RETURNS int
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT ('x' || encode(substr(_payload, 2, 4), 'hex'))::bit(32)::int
   WHERE length(_payload) >= 5 AND substr(_payload, 1, 1) = E'\\x00'
$$;
