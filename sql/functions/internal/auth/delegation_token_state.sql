-- delegation_token_state: explains why change_delegation_token() did not change a token.
--
-- Returns:   expired; valid, if the requester may not change it; NULL if it does not exist or was revoked.
-- Tables:    delegation_tokens (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.delegation_token_state(_hmac_digest bytea)
RETURNS text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT CASE WHEN d.expires_at > now() THEN 'valid' ELSE 'expired' END
    FROM delegation_tokens d
   WHERE d.hmac_digest = _hmac_digest
$$;
