-- check_user_name: rejects a name that no user can have.
--
-- Errors:    invalid_parameter_value.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_user_name(_principal text)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _principal IS NULL OR octet_length(_principal) NOT BETWEEN 1 AND 249 OR _principal ~ E'[\\x01-\\x1f\\x7f-\\x9f]'
     OR _principal = '*' OR _principal LIKE 'role:%' OR _principal ~ '^token-[0-9a-f-]{36}$' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = format('invalid user name "%s"', _principal),
      HINT = 'Use 1 to 249 bytes without control characters. "*", the prefix "role:" and delegation token IDs are reserved.';
  END IF;
END
$$;
