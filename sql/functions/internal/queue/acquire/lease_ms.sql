-- lease_ms: validates a lease duration and converts it to milliseconds.
--
-- Errors:    invalid_parameter_value unless it is between 1 millisecond and 365 days.
CREATE OR REPLACE FUNCTION pgcursus_internal.lease_ms(_lease interval)
RETURNS bigint
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
  _ms numeric := extract(epoch FROM _lease) * 1000;
BEGIN
  IF _ms BETWEEN 1 AND 31536000000 THEN
    RETURN _ms::bigint;
  END IF;
  RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
    MESSAGE = 'lease must be between 1 millisecond and 365 days';
END
$$;
