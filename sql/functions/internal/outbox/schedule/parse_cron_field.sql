-- parse_cron_field: returns the sorted values of one field of a cron expression.
--
-- Arguments: _expression, _label  for messages; _field  in lower case; _min, _max  its range;
--            _names  the names of the values from _min on.
-- Errors:    as fail_cron().
CREATE OR REPLACE FUNCTION pgcursus_internal.parse_cron_field(
  _expression text, _label text, _field text, _min int, _max int, _names text[] DEFAULT '{}')
RETURNS int[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _item   text;
  _parts  text[];  -- first, last, step
  _bounds int[];
  _values int[];
BEGIN
  FOREACH _item IN ARRAY string_to_array(_field, ',') LOOP
    _parts := regexp_match(_item COLLATE "C", '^(?:[*]|([0-9a-z]+)(?:-([0-9a-z]+))?)(?:/([0-9]{1,4}))?$');
    IF _parts IS NULL THEN
      PERFORM fail_cron(_expression, format('%s "%s" is not a value, a range or a step', _label, _item));
    END IF;
    _bounds := ARRAY[_min, _max];
    FOR _side IN 1..2 LOOP
      CONTINUE WHEN _parts[_side] IS NULL;
      _bounds[_side] := coalesce(substring(_parts[_side] FROM '^[0-9]{1,4}$')::int,
                                 _min + array_position(_names, _parts[_side]) - 1);
      IF (_bounds[_side] BETWEEN _min AND _max) IS NOT TRUE THEN
        PERFORM fail_cron(_expression, format('%s "%s" is not between %s and %s%s', _label, _parts[_side], _min, _max,
                                              ', or a name such as ' || _names[1]));
      END IF;
    END LOOP;
    IF _parts[1] IS NOT NULL AND _parts[2] IS NULL AND _parts[3] IS NULL THEN
      _bounds[2] := _bounds[1];
    ELSIF _parts[2] = 'sun' AND _bounds[1] > 0 THEN  -- as in fri-sun
      _bounds[2] := 7;
    END IF;
    IF _bounds[1] > _bounds[2] THEN
      PERFORM fail_cron(_expression, format('%s range "%s" ends before it starts', _label, _item));
    ELSIF _parts[3]::int NOT BETWEEN 1 AND _max THEN
      PERFORM fail_cron(_expression, format('%s step %s is not between 1 and %s', _label, _parts[3], _max));
    END IF;
    _values := _values || ARRAY(SELECT generate_series(_bounds[1], _bounds[2], coalesce(_parts[3]::int, 1)));
  END LOOP;
  RETURN ARRAY(SELECT DISTINCT v FROM unnest(_values) v ORDER BY v);
END
$$;
