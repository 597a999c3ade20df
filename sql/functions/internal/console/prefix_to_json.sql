-- prefix_to_json: like bytes_to_json(), but reads only the utf8_prefix() of a value that may be very large.
CREATE OR REPLACE FUNCTION pgcursus_internal.prefix_to_json(_bytes bytea, _max_bytes int)
RETURNS json
LANGUAGE plpgsql IMMUTABLE STRICT
AS $$
BEGIN
  RETURN pgcursus_internal.bytes_to_json(pgcursus_internal.utf8_prefix(_bytes, _max_bytes), _max_bytes);
END
$$;
