-- check_record_size: rejects a record that exceeds max.message.bytes, or is too large to be fetched.
--
-- Arguments: _bytes  the total size of payload, key, event type, metadata and headers;
--            _topic, _max_batch_bytes  the topic's name and its own limit, which may be NULL.
-- Errors:    invalid_parameter_value.
-- Tables:    topic_defaults (read).
--
-- A record must fit in one 64 MiB frame together with its other fields.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_record_size(_bytes int, _topic text, _max_batch_bytes int)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
BEGIN
  IF _bytes > 66060288 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('record size %s exceeds the maximum of 66060288 bytes', _bytes);
  ELSIF _max_batch_bytes IS NULL THEN
    SELECT nullif(d.max_batch_bytes, -1) INTO _max_batch_bytes FROM topic_defaults d;
  END IF;
  IF _bytes > _max_batch_bytes THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('record size %s exceeds max.message.bytes (%s) of topic "%s"', _bytes, _max_batch_bytes, _topic),
      HINT = 'Raise the topic config, or the broker setting message_max_bytes if the topic has none.';
  END IF;
END
$$;
