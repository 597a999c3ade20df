-- render_string: returns the JSON text of a UTF-8 string. NUL, which jsonb cannot store, becomes U+FFFD.
--
-- Errors:    22021 if it is not UTF-8.
CREATE OR REPLACE FUNCTION pgcursus_internal.render_string(_bytes bytea)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF position(E'\\x00'::bytea IN _bytes) > 0 THEN
    -- Escaped backslashes are respelled first, so that they do not start a match.
    _bytes := decode(replace(replace(encode(_bytes, 'escape'), E'\\\\', E'\\134'), E'\\000', E'\\357\\277\\275'), 'escape');
  END IF;
  RETURN to_json(convert_from(_bytes, 'UTF8'))::text;
END
$$;
