-- refuse: ends the transaction because a rule forbids what was asked.
--
-- Arguments: _code    one of the words of broker/db/error_code.h, e.g. 'wrong_generation';
--            _fields  what belongs to it, by plain names; numbers are numbers.
-- Returns:   never.
-- Errors:    PC001, MESSAGE = _code, DETAIL = _fields as JSON.
-- Tables:    none.
--
-- Each protocol makes its own error of it.
CREATE OR REPLACE FUNCTION pgcursus.refuse(_code text, _fields jsonb)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  SELECT s.refusal, s.fields INTO _code, _fields FROM refusal_for_session(_code, _fields) s;
  RAISE EXCEPTION USING ERRCODE = 'PC001', MESSAGE = _code, DETAIL = _fields::text;
END
$$;
