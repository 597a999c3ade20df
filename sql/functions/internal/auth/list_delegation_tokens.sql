-- list_delegation_tokens: the tokens that somebody may handle.
--
-- Arguments: _asker   as change_delegation_token() has it;
--            _owners  whose; null: everybody's.
-- Returns:   a row a token that has not expired, with its times in Unix milliseconds.
-- Errors:    none.
-- Tables:    delegation_tokens (read).
CREATE OR REPLACE FUNCTION pgcursus.list_delegation_tokens(_asker text, _owners text[])
RETURNS TABLE (
  token_id text, hmac bytea, owner text, requester text, renewers text[], issued_ms bigint, expires_ms bigint, ends_ms bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT d.token_id, d.hmac, d.owner, d.requester, d.renewers, unix_ms(d.issued_at), unix_ms(d.expires_at), unix_ms(d.ends_at)
    FROM delegation_tokens d
   WHERE d.expires_at > now() AND (_asker IS NULL OR _asker = d.owner OR _asker = ANY (d.renewers))
     AND (_owners IS NULL OR d.owner = ANY (_owners))
   ORDER BY d.issued_at, d.token_id
$$;
