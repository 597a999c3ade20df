-- login_tokens: lists the unexpired delegation tokens with their secrets, for authentication by brokers.
--
-- Tables:    delegation_tokens (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.login_tokens()
RETURNS TABLE (principal text, owner text, password text, expires_ms bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT d.token_id, d.owner, encode(d.hmac, 'hex'), unix_ms(d.expires_at)
    FROM delegation_tokens d
   WHERE d.expires_at > now()
$$;
