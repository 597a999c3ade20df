-- encoded_header: returns one header as it occurs in the result of header_block(), in order to search for it.
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.encoded_header(_key bytea, _value bytea)
RETURNS bytea
LANGUAGE sql IMMUTABLE
AS $$
  SELECT int4send(octet_length(_key)) || _key || int4send(octet_length(_value)) || _value
$$;
