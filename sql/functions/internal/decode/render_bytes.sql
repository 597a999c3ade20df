-- render_bytes: returns the JSON text of binary data, a base64 string without line breaks.
CREATE OR REPLACE FUNCTION pgcursus_internal.render_bytes(_bytes bytea)
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT '"' || replace(encode(_bytes, 'base64'), E'\n', '') || '"'
$$;
