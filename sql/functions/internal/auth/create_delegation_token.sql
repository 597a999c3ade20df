-- create_delegation_token: creates a delegation token (KIP-48) that is valid for one day unless renewed.
--
-- Arguments: _lifetime_ms  the maximum lifetime, at most 7 days; 0 or less: 7 days.
-- Returns:   its times in Unix milliseconds; no row if the owner already has 1,000 tokens.
-- Tables:    delegation_tokens (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.create_delegation_token(
  _token_id text, _hmac bytea, _owner text, _requester text, _renewers text[], _lifetime_ms bigint)
RETURNS TABLE (issued_ms bigint, expires_ms bigint, ends_ms bigint)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  WITH added AS (
    INSERT INTO delegation_tokens (token_id, hmac, owner, requester, renewers, issued_at, expires_at, ends_at)
    SELECT _token_id, _hmac, _owner, _requester, _renewers, now(), now() + least(e.lifetime, interval '1 day'),
           now() + e.lifetime
      FROM (SELECT CASE WHEN _lifetime_ms BETWEEN 1 AND 604800000 THEN _lifetime_ms ELSE 604800000 END
                   * interval '1 millisecond') AS e (lifetime)
     WHERE (SELECT count(*) FROM delegation_tokens d WHERE d.owner = _owner) < 1000
    RETURNING issued_at, expires_at, ends_at),
  notified AS MATERIALIZED (
    SELECT a.*, notify_brokers('control', 'users'),
           audit('create_delegation_token', 'delegation_token', _token_id,
                 jsonb_build_object('owner', _owner, 'renewers', _renewers, 'ends_at', a.ends_at))
      FROM added a)
  SELECT unix_ms(t.issued_at), unix_ms(t.expires_at), unix_ms(t.ends_at) FROM notified t
$$;
