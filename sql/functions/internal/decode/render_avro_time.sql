-- render_avro_time: returns the JSON text of an Avro date, time or timestamp.
--
-- Arguments: _logical  the name of the logical type.
-- Returns:   a string; NULL if the value is out of range.
CREATE OR REPLACE FUNCTION pgcursus_internal.render_avro_time(_logical text, _value bigint)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _per_second CONSTANT int := CASE right(_logical, 6) WHEN 'millis' THEN 1000 WHEN 'micros' THEN 1000000 ELSE 1000000000 END;
  _text       text;
BEGIN
  IF _logical = 'date' THEN
    RETURN '"' || left(format_timestamp(_value * 86400, 0), 10) || '"';
  END IF;
  -- Division truncates, but a time before 1970 must be rounded down.
  _text := format_timestamp(_value / _per_second - (_value % _per_second < 0)::int,
                            (_value % _per_second + _per_second) % _per_second * (1000000000 / _per_second));
  IF starts_with(_logical, 'time-') THEN
    RETURN CASE WHEN starts_with(_text, '1970-01-01') THEN '"' || substr(_text, 12) || '"' END;
  END IF;
  RETURN '"' || _text || CASE WHEN starts_with(_logical, 'local-') THEN '"' ELSE 'Z"' END;
END
$$;
