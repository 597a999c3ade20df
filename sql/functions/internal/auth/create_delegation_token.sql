-- create_delegation_token: creates a delegation token (KIP-48) that is valid for one day unless renewed.
--
-- Arguments: _hmac_digest  the SHA-256 of the token's secret;
--            _scram_sha256, _scram_sha512  the credentials derived from the secret;
--            _fingerprint  credential_fingerprint() at the requester's login; NULL for a user of the configuration;
--            _lifetime_ms  the maximum lifetime, at most 7 days; 0 or less: 7 days.
-- Returns:   outcome  created, password_changed (since the requester's login) or too_many (the owner has 1,000 tokens);
--            the token's times in Unix milliseconds.
-- Tables:    users (read, locked), delegation_tokens (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.create_delegation_token(
  _token_id text, _hmac_digest bytea, _scram_sha256 text, _scram_sha512 text, _owner text, _requester text,
  _fingerprint bytea, _renewers text[], _lifetime_ms bigint,
  OUT outcome text, OUT issued_ms bigint, OUT expires_ms bigint, OUT ends_ms bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _lifetime interval := CASE WHEN _lifetime_ms BETWEEN 1 AND 604800000 THEN _lifetime_ms ELSE 604800000 END
                        * interval '1 millisecond';
BEGIN
  -- A concurrent password change either is visible below, or waits and then revokes this token.
  PERFORM FROM users u WHERE u.principal IN (_owner, _requester) ORDER BY u.principal FOR SHARE;
  IF _fingerprint IS NOT NULL AND NOT EXISTS (
       SELECT FROM users u
        WHERE u.principal = _requester
          AND credential_fingerprint(u.user_id, u.scram_sha256, u.scram_sha512) = _fingerprint) THEN
    outcome := 'password_changed';
  ELSIF (SELECT count(*) FROM delegation_tokens d WHERE d.owner = _owner) >= 1000 THEN
    outcome := 'too_many';
  ELSE
    INSERT INTO delegation_tokens AS d (
      token_id, hmac_digest, scram_sha256, scram_sha512, owner, requester, renewers, issued_at, expires_at, ends_at)
    VALUES (_token_id, _hmac_digest, _scram_sha256, _scram_sha512, _owner, _requester, _renewers, now(),
            now() + least(_lifetime, interval '1 day'), now() + _lifetime)
    RETURNING 'created', unix_ms(d.issued_at), unix_ms(d.expires_at), unix_ms(d.ends_at)
         INTO outcome, issued_ms, expires_ms, ends_ms;
    PERFORM audit('create_delegation_token', 'delegation_token', _token_id,
                  jsonb_build_object('owner', _owner, 'renewers', _renewers, 'ends_at', now() + _lifetime));
    PERFORM notify_brokers('control', 'users');
  END IF;
END
$$;
