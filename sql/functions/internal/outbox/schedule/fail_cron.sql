-- fail_cron: reports an invalid cron expression.
--
-- Errors:    invalid_parameter_value.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_cron(_expression text, _reason text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
    MESSAGE = format('invalid cron expression "%s": %s', left(_expression, 100), _reason),
    HINT = 'The fields are minute, hour, day of month, month and day of week, as in "30 9 * * mon-fri".';
END
$$;
