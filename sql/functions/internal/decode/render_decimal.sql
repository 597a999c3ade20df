-- render_decimal: returns the JSON text of a decimal number.
--
-- Arguments: _unscaled  a big-endian integer in two's complement; _scale  the number of digits after the point.
-- Returns:   NULL beyond 512 bytes or a scale of 1000, because the conversion takes quadratic time.
CREATE OR REPLACE FUNCTION pgcursus_internal.render_decimal(_unscaled bytea, _scale int)
RETURNS text
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
  _value numeric := 0::numeric;
BEGIN
  IF length(_unscaled) > 512 OR _scale NOT BETWEEN -1000 AND 1000 THEN
    RETURN NULL;
  ELSIF substr(_unscaled, 1, 1) >= E'\\x80'::bytea THEN
    _value := -1::numeric;
  END IF;
  FOR _i IN 0..length(_unscaled) - 1 LOOP
    _value := _value * 256 + get_byte(_unscaled, _i);
  END LOOP;
  RETURN (_value::text || 'e' || (-_scale)::text)::numeric::text;
END
$$;
