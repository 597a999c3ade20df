-- utf8_prefix: returns at most the first _max_bytes of a value that may be very large, and reads no more of it.
--
-- The cut does not split a UTF-8 character, which would make text look like binary data.
CREATE OR REPLACE FUNCTION pgcursus_internal.utf8_prefix(_bytes bytea, _max_bytes int)
RETURNS bytea
LANGUAGE plpgsql IMMUTABLE STRICT
AS $$
DECLARE
  _head   CONSTANT bytea := substr(_bytes, 1, _max_bytes + 1);
  _length int := _max_bytes;
BEGIN
  IF octet_length(_head) > _max_bytes THEN
    WHILE _length > _max_bytes - 3 AND get_byte(_head, _length) & 192 = 128 LOOP  -- a continuation byte
      _length := _length - 1;
    END LOOP;
  END IF;
  RETURN substr(_head, 1, _length);
END
$$;
