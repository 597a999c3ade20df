-- check_schedule: validates the name and the record of a schedule.
--
-- Errors:    invalid_parameter_value.
-- Tables:    as admit_record().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_schedule(
  _schedule pgcursus_internal.schedule_definitions, _topic pgcursus_internal.topic_definitions)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _max_bytes CONSTANT int := 65536;  -- bounds the table, and a step of the relay
  _block     bytea;
  _bytes     int;
BEGIN
  IF (_schedule.name COLLATE "C" ~ '^[^[:space:][:cntrl:]]+$' AND octet_length(_schedule.name) <= 249) IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid schedule name "%s"', left(_schedule.name, 249)),
      HINT = 'Use 1 to 249 bytes without spaces or control characters.';
  END IF;
  PERFORM header_block(_schedule.headers);
  _block := header_block(run_headers(_schedule, now()));
  _bytes := record_size(_schedule.key, _schedule.payload, _block, _schedule.event_type);
  IF _bytes > _max_bytes THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('record size %s of schedule "%s" exceeds the maximum of %s bytes', _bytes, _schedule.name, _max_bytes);
  END IF;
  PERFORM admit_record(_topic.name, _topic.max_batch_bytes, _bytes, int_at(_block, 1));
END
$$;
