-- login_tokens: what logs clients in by delegation tokens, for a node.
--
-- Arguments: none.
-- Returns:   a row a token that has not expired: its id, for whom it acts, the text that a client sends, and until when
--            that is good, in Unix milliseconds.
-- Errors:    none.
-- Tables:    delegation_tokens (read).
CREATE OR REPLACE FUNCTION pgcursus.login_tokens()
RETURNS TABLE (principal text, owner text, token text, expires_ms bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT d.token_id, d.owner, encode(d.hmac, 'hex'), unix_ms(d.expires_at)
    FROM delegation_tokens d
   WHERE d.expires_at > now()
$$;
