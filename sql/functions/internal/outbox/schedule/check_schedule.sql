-- check_schedule: validates the name and the record of a schedule.
--
-- Errors:    invalid_parameter_value.
-- Tables:    as check_record_size().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_schedule(
  _schedule pgcursus_internal.schedule_definitions, _topic pgcursus_internal.topic_definitions)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _max_bytes CONSTANT int := 65536;  -- bounds the table, and a step of the relay
  _bytes     int;
BEGIN
  IF (_schedule.name COLLATE "C" ~ '^[^[:space:][:cntrl:]]+$' AND octet_length(_schedule.name) <= 249) IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid schedule name "%s"', left(_schedule.name, 249)),
      HINT = 'Use 1 to 249 bytes without spaces or control characters.';
  END IF;
  PERFORM header_block(_schedule.headers);
  _bytes := coalesce(octet_length(_schedule.payload), 0) + coalesce(octet_length(_schedule.key), 0)
            + coalesce(octet_length(_schedule.event_type), 0) + octet_length(header_block(run_headers(_schedule, now())));
  IF _bytes > _max_bytes THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('record size %s of schedule "%s" exceeds the maximum of %s bytes', _bytes, _schedule.name, _max_bytes);
  END IF;
  PERFORM check_record_size(_bytes, _topic.name, _topic.max_batch_bytes);
END
$$;
