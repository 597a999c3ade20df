-- check_group_name: validates a consumer group name passed to the SQL API.
--
-- Errors:    invalid_parameter_value.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_group_name(_group text)
RETURNS void
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  IF is_group_name(_group) IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid group name "%s"', _group),
      HINT = 'Use 1 to 249 bytes without spaces or control characters.';
  END IF;
END
$$;
