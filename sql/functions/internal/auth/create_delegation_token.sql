-- create_delegation_token: lets whoever has the token act for its owner, for a day unless it is renewed.
--
-- Arguments: _token_id, _hmac  that nobody else has: by these a client logs in;
--            _owner, _requester  users;  _renewers  users who may handle it as its owner does;
--            _lifetime_ms  after which it ends in any case, at most 7 days; 0 or less: these.
-- Returns:   a row with its times in Unix milliseconds; none when the owner has 1000 tokens already.
-- Errors:    none.
-- Tables:    delegation_tokens (written).
CREATE OR REPLACE FUNCTION pgcursus.create_delegation_token(
  _token_id text, _hmac bytea, _owner text, _requester text, _renewers text[], _lifetime_ms bigint)
RETURNS TABLE (issued_ms bigint, expires_ms bigint, ends_ms bigint)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  WITH added AS (
    INSERT INTO delegation_tokens (token_id, hmac, owner, requester, renewers, issued_at, expires_at, ends_at)
    SELECT _token_id, _hmac, _owner, _requester, _renewers, now(), now() + least(e.lifetime, interval '1 day'),
           now() + e.lifetime
      FROM (SELECT CASE WHEN _lifetime_ms BETWEEN 1 AND 604800000 THEN _lifetime_ms ELSE 604800000 END
                   * interval '1 millisecond') AS e (lifetime)
     WHERE (SELECT count(*) FROM delegation_tokens d WHERE d.owner = _owner) < 1000
    RETURNING issued_at, expires_at, ends_at),
  told AS MATERIALIZED (SELECT a.*, announce('control', 'users') FROM added a)
  SELECT unix_ms(t.issued_at), unix_ms(t.expires_at), unix_ms(t.ends_at) FROM told t
$$;
