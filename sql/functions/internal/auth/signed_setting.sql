-- signed_setting: signs the value of a setting, because any role can change a setting; see verified_setting().
-- Arguments: _name, _value; _time  the start of the transaction or statement for which the value is valid.
-- Returns:   64 hexadecimal digits, followed by the value; '' if the value is NULL.
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.signed_setting(_name text, _value text, _time timestamptz)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF _value IS NULL THEN
    RETURN '';
  END IF;
  RETURN (SELECT encode(sha256(convert_to(_value, 'UTF8') || int4send(pg_backend_pid()) || timestamptz_send(_time)
                               || uuid_send(s.signing_secret) || convert_to(_name, 'UTF8')), 'hex') || _value
            FROM cluster_settings s
           WHERE s.is_only);
END
$$;
