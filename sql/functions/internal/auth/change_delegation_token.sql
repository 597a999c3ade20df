-- change_delegation_token: has a token expire earlier or later.
--
-- Arguments: _hmac    the token;
--            _asker   who wants that: its owner, or one of its renewers; null: an administrator;
--            _period_ms  from now on; not beyond its end. 0 or less: it expires now.
-- Returns:   when it expires, in Unix milliseconds; null when there is no such token for the asker.
-- Errors:    none.
-- Tables:    delegation_tokens (written).
CREATE OR REPLACE FUNCTION pgcursus.change_delegation_token(_hmac bytea, _asker text, _period_ms bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _expires_at timestamptz;
BEGIN
  UPDATE delegation_tokens d
     SET expires_at = least(d.ends_at, now() + greatest(0, least(_period_ms, 604800000)) * interval '1 millisecond')
   WHERE d.hmac = _hmac AND d.expires_at > now() AND (_asker IS NULL OR _asker = d.owner OR _asker = ANY (d.renewers))
  RETURNING d.expires_at INTO _expires_at;
  IF FOUND THEN
    PERFORM announce('control', 'users');
  END IF;
  RETURN unix_ms(_expires_at);
END
$$;
