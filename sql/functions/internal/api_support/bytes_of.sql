-- bytes_of: the bytes that stand for a value as a record's key or payload.
--
-- Arguments: _value  of any type but those that have a form of their own: bytes_of_bytea.sql, bytes_of_text.sql and
--                    bytes_of_json.sql, which keep every byte.
-- Returns:   in UTF-8 what JSON makes of it, a text without its quotes: 42, true, 2026-01-31, a uuid, an object for a
--            row, a list for an array.
-- Errors:    none.
-- Tables:    none.
--
-- It calls the casts that a type's owner has given it, so it must run with the rights of who brings the value. The output
-- formats are pinned: the bytes of a key choose its partition, and must not depend on the session.
CREATE OR REPLACE FUNCTION pgcursus.bytes_of(_value anyelement)
RETURNS bytea
LANGUAGE plpgsql STABLE
SET TimeZone = 'UTC'
SET DateStyle = 'ISO, MDY'
SET IntervalStyle = postgres
SET extra_float_digits = 1
SET bytea_output = hex
SET lc_monetary = 'C'
AS $$
BEGIN
  RETURN pg_catalog.convert_to(pg_catalog.to_jsonb(_value) OPERATOR(pg_catalog.#>>) '{}', 'UTF8');
END
$$;
