-- render_float: returns the JSON text of an IEEE 754 number, with the fewest digits that identify it.
--
-- Arguments: _size  4 or 8 bytes.
-- Returns:   a number, or the string "NaN", "Infinity" or "-Infinity".
--
-- The caller sets extra_float_digits. Scaling by a power of two is exact.
CREATE OR REPLACE FUNCTION pgcursus_internal.render_float(_bits bigint, _size int)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _width    CONSTANT int := CASE _size WHEN 4 THEN 23 ELSE 52 END;  -- of the fraction
  _bias     CONSTANT int := CASE _size WHEN 4 THEN 127 ELSE 1023 END;
  _sign     CONSTANT text := CASE (_bits >> (8 * _size - 1)) & 1 WHEN 1 THEN '-' ELSE '' END;
  _exponent CONSTANT int := ((_bits >> _width) & (2 * _bias + 1))::int;
  _fraction CONSTANT bigint := _bits & ((1::bigint << _width) - 1);
  _value    float8;
BEGIN
  IF _exponent = 2 * _bias + 1 THEN
    RETURN CASE _fraction WHEN 0 THEN '"' || _sign || 'Infinity"' ELSE '"NaN"' END;
  END IF;
  _value := (_fraction | ((_exponent > 0)::int::bigint << _width))::float8
            * 2::float8 ^ (greatest(_exponent, 1) - _bias - _width);
  RETURN _sign || CASE _size WHEN 4 THEN _value::float4::text ELSE _value::text END;
END
$$;
