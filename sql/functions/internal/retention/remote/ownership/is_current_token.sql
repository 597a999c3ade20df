-- is_current_token: whether the contents of the object "owner" can be those of the store that this database uses.
--
-- Arguments: _token  the contents; _asked_at  a time before the broker asked for them.
-- Returns:   false if the token is unknown, or if a later one had been read back by that time.
-- Errors:    none.
-- Tables:    remote_owner_tokens (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.is_current_token(_token text, _asked_at timestamptz)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _seen remote_owner_tokens;
BEGIN
  FOR _seen IN SELECT t.* FROM remote_owner_tokens t ORDER BY t.number DESC LOOP
    IF _seen.token::text = _token THEN
      RETURN true;
    END IF;
    EXIT WHEN _seen.read_at < _asked_at;
  END LOOP;
  RETURN false;
END
$$;
