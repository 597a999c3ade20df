-- admit_record: applies the rules for records to one from SQL (docs/operations/limits.md#rules-for-records).
--
-- Arguments: _topic, _max_batch_bytes  the topic's name and its own limit, which may be NULL;
--            _bytes  the record_size(); _header_count, _idempotency_key_bytes  NULL if there are none.
--            For several records, pass the maximum of each.
-- Returns:   _bytes.
-- Errors:    invalid_parameter_value.
-- Tables:    topic_defaults (read).
--
-- record_rules_check() in the broker is the counterpart. A record must fit in one 64 MiB frame with its other fields.
CREATE OR REPLACE FUNCTION pgcursus_internal.admit_record(
  _topic text, _max_batch_bytes int, _bytes int, _header_count int, _idempotency_key_bytes int DEFAULT NULL)
RETURNS int
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
BEGIN
  IF _max_batch_bytes IS NULL THEN
    SELECT nullif(d.max_batch_bytes, -1) INTO _max_batch_bytes FROM topic_defaults d;
  END IF;
  IF _bytes > 66060288 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('record size %s exceeds the maximum of 66060288 bytes', _bytes);
  ELSIF _bytes > _max_batch_bytes THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('record size %s exceeds max.message.bytes (%s) of topic "%s"', _bytes, _max_batch_bytes, _topic),
      HINT = 'Raise the topic config, or the broker setting message_max_bytes if the topic has none.';
  ELSIF _header_count > 1024 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('the record has too many headers (headers %s, limit 1024)', _header_count);
  ELSIF _idempotency_key_bytes > 255 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'idempotency_key must not be longer than 255 bytes';
  END IF;
  RETURN _bytes;
END
$$;
