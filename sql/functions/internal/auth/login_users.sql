-- login_users: lists the users and the unexpired delegation tokens with their credentials, for authentication by brokers.
--
-- Returns:   permissions is comma-separated; one credential may be NULL; owner and expires_ms are set for a token,
--            and user_id for a user.
-- Tables:    users, delegation_tokens (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.login_users()
RETURNS TABLE (
  principal text, permissions text, scram_sha256 text, scram_sha512 text, fingerprint bytea, owner text, expires_ms bigint,
  user_id uuid)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT u.principal, array_to_string(u.permissions, ','), u.scram_sha256::text, u.scram_sha512::text,
         credential_fingerprint(u.user_id, u.scram_sha256, u.scram_sha512), NULL, NULL, u.user_id
    FROM users u
  UNION ALL
  SELECT d.token_id, '', d.scram_sha256, d.scram_sha512, credential_fingerprint(NULL, d.scram_sha256, d.scram_sha512),
         d.owner, unix_ms(d.expires_at), NULL
    FROM delegation_tokens d
   WHERE d.expires_at > now()
$$;
