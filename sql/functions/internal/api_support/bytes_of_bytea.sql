-- bytes_of_bytea: bytes stand for themselves; bytes_of.sql describes all forms.
CREATE OR REPLACE FUNCTION pgcursus.bytes_of(_value bytea)
RETURNS bytea
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _value
$$;
