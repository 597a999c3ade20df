-- raise_error: raises a broker error, which each protocol maps to its own error code.
--
-- Arguments: _code    a name from broker/db/error_code.h, such as 'wrong_generation';
--            _fields  the details of the error.
-- Errors:    PC001, MESSAGE = _code, DETAIL = _fields as JSON.
CREATE OR REPLACE FUNCTION pgcursus_internal.raise_error(_code text, _fields jsonb)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'PC001', MESSAGE = _code, DETAIL = _fields::text;
END
$$;
