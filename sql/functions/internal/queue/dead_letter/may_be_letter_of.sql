-- may_be_letter_of: false if the headers of a dead letter certainly name none of these jobs.
--
-- Decoding headers is slow, so it reads the value that follows the encoded key; see encoded_header(). It returns true if
-- that key is missing or occurs twice.
CREATE OR REPLACE FUNCTION pgcursus_internal.may_be_letter_of(_headers bytea, _ids bigint[])
RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
  _key  CONSTANT bytea := bytea '__dlq.job.id';
  _at   CONSTANT int := position(int4send(octet_length(_key)) || _key IN _headers);
  _rest CONSTANT bytea := substr(_headers, _at + 4 + octet_length(_key));
  _id   text;
BEGIN
  IF _at = 0 OR position(_key IN _rest) > 0 OR octet_length(_rest) < 4 THEN
    RETURN true;
  END IF;
  _id := encode(substr(_rest, 5, get_byte(_rest, 3)), 'escape');
  RETURN CASE WHEN _id COLLATE "C" ~ '^-?[0-9]{1,18}$' THEN _id::bigint = ANY (_ids) ELSE true END;
END
$$;
