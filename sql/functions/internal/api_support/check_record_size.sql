-- check_record_size: rejects a record that is too large to be fetched.
--
-- Arguments: _bytes  the total size of payload, key, event type, metadata and headers.
-- Errors:    invalid_parameter_value.
--
-- A record must fit in one 64 MiB frame together with its other fields.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_record_size(_bytes int)
RETURNS void
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  IF _bytes > 66060288 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('record size %s exceeds the maximum of 66060288 bytes', _bytes);
  END IF;
END
$$;
