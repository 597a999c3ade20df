-- bytes_of_bytea: the overload of bytes_of() that returns bytea unchanged.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_of(_value bytea)
RETURNS bytea
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _value
$$;
