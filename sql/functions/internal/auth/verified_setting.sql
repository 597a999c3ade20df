-- verified_setting: returns the value of a setting if it is a result of signed_setting() for _time, or else NULL.
-- Tables:    as signed_setting().
CREATE OR REPLACE FUNCTION pgcursus_internal.verified_setting(_name text, _time timestamptz)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _signed CONSTANT text := nullif(current_setting(_name, true), '');
  _value  CONSTANT text := substr(_signed, 65);
BEGIN
  RETURN CASE WHEN _signed = signed_setting(_name, _value, _time) THEN _value END;
END
$$;
