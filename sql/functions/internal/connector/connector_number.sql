-- connector_number: the value of a connector's integer config, or _default if it is not set.
--
-- Errors:    as reject_connector().
CREATE OR REPLACE FUNCTION pgcursus_internal.connector_number(_config jsonb, _name text, _default int, _min int, _max int)
RETURNS int
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _value CONSTANT text := coalesce(_config ->> _name, _default::text);
BEGIN
  IF _value !~ '^[0-9]{1,9}$' OR substring(_value, '^[0-9]{1,9}$')::int NOT BETWEEN _min AND _max THEN
    PERFORM reject_connector('invalid value "%s" for connector config "%s": expected an integer from %s to %s',
                             _value, _name, _min::text, _max::text);
  END IF;
  RETURN _value::int;
END
$$;
