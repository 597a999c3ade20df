-- change_delegation_token: renews or expires a delegation token (KIP-48).
--
-- Arguments: _hmac_digest  identifies the token;
--            _requester  must be the owner, the requester or a renewer; NULL: an administrator;
--            _period_ms  the new validity from now, capped by the maximum lifetime; 0 or less expires it immediately.
-- Returns:   the expiry time in Unix milliseconds; NULL if the requester has no such token.
-- Tables:    delegation_tokens (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.change_delegation_token(_hmac_digest bytea, _requester text, _period_ms bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _expires_at pg_catalog.timestamptz;
  _token_id   pg_catalog.text;
BEGIN
  UPDATE delegation_tokens d
     SET expires_at = least(d.ends_at, now() + greatest(0, least(_period_ms, 604800000)) * interval '1 millisecond'),
         hmac_digest = CASE WHEN _period_ms > 0 THEN d.hmac_digest END
   WHERE d.hmac_digest = _hmac_digest AND d.expires_at > now()
     AND (_requester IS NULL OR _requester IN (d.owner, d.requester) OR _requester = ANY (d.renewers))
  RETURNING d.token_id, d.expires_at INTO _token_id, _expires_at;
  IF FOUND THEN
    PERFORM notify_brokers('control', 'users');
  END IF;
  PERFORM audit(CASE WHEN _period_ms > 0 THEN 'renew_delegation_token' ELSE 'expire_delegation_token' END,
                'delegation_token', _token_id, jsonb_build_object('expires_at', _expires_at))
    WHERE _token_id IS NOT NULL;
  RETURN unix_ms(_expires_at);
END
$$;
