-- array_of: returns an array with one element, or NULL for NULL: an optional column of a batch with one record.
CREATE OR REPLACE FUNCTION pgcursus_internal.array_of(_value anyelement)
RETURNS anyarray
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _value IS NOT NULL THEN ARRAY[_value] END
$$;
