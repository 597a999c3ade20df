-- column_bytes: the key or payload for a value that collect_rows() has converted.
--
-- Arguments: _value  a letter followed by the value as JSON: b for bytea, j for json and jsonb, t for other types, r
--                    for a whole row. NULL for NULL.
-- Returns:   the text of a json or jsonb value, and for other types the bytes that bytes_of() gives; NULL for NULL.
-- Errors:    none.
-- Tables:    none.
--
-- The type json accepts values that jsonb and the JSON operators reject: \u0000, lone surrogates, huge numbers. Values
-- of type json and jsonb are therefore not parsed, and a row, composite or array that jsonb rejects is returned as its
-- JSON text.
CREATE OR REPLACE FUNCTION pgcursus_internal.column_bytes(_value text)
RETURNS bytea
LANGUAGE plpgsql STABLE STRICT
AS $$
DECLARE
  _kind CONSTANT text := left(_value, 1);
  _json CONSTANT text := substr(_value, 2);
BEGIN
  IF _kind = 'b' THEN
    RETURN decode(substr(_json::json #>> '{}', 3), 'hex');
  ELSIF _kind = 'j' THEN
    RETURN convert_to(_json, 'UTF8');
  ELSIF _kind = 't' AND left(_json, 1) NOT IN ('{', '[') THEN
    RETURN convert_to(_json::json #>> '{}', 'UTF8');
  END IF;
  BEGIN
    RETURN convert_to(_json::jsonb::text, 'UTF8');
  EXCEPTION WHEN data_exception OR feature_not_supported OR program_limit_exceeded THEN
    RETURN convert_to(_json, 'UTF8');
  END;
END
$$;
