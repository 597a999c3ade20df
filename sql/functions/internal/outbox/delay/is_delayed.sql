-- is_delayed: validates the argument deliver_at of publish(), and tests whether it is in the future.
--
-- Errors:    invalid_parameter_value for an infinite time or one after the year 9999.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_delayed(_deliver_at timestamptz)
RETURNS boolean
LANGUAGE plpgsql VOLATILE STRICT
AS $$
BEGIN
  IF NOT isfinite(_deliver_at) OR _deliver_at >= '10000-01-01 00:00+00' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid deliver_at "%s": expected a finite time before the year 10000', _deliver_at);
  END IF;
  RETURN _deliver_at > clock_timestamp();
END
$$;
