-- selects_packed_format: whether a topic's configs set pgcursus.storage.format to packed.
--
-- Arguments: _configs  an object of configs, as strings.
CREATE OR REPLACE FUNCTION pgcursus_internal.selects_packed_format(_configs jsonb)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT coalesce(btrim(_configs ->> 'pgcursus.storage.format', E' \t\n\x0b\f\r') = 'packed', false)
$$;
