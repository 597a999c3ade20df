-- bytes_of: converts a value to the bytes of a record key or payload.
--
-- Returns:   the value's JSON representation in UTF-8, without quotes around a string: 42, true, 2026-01-31, an object
--            for a row, an array for an array. The overloads for bytea, text and json preserve every byte.
--            A row or array whose json values jsonb rejects, as described in column_bytes(), is not normalized.
--
-- It may call user-defined casts, so it must run with the caller's privileges. The output formats are pinned because a
-- key's bytes select its partition and must not depend on session settings.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_of(_value anyelement)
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
EXCEPTION WHEN data_exception OR feature_not_supported OR program_limit_exceeded THEN
  RETURN pg_catalog.convert_to(pg_catalog.to_json(_value)::pg_catalog.text, 'UTF8');
END
$$;
