-- list_delegation_tokens: lists the unexpired delegation tokens that a user owns, has created or may renew.
--
-- Arguments: _requester  the user who makes the request; NULL: an administrator, who sees all tokens;
--            _owners     list only the tokens of these owners; NULL: all owners.
-- Tables:    delegation_tokens (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_delegation_tokens(_requester text, _owners text[])
RETURNS TABLE (
  token_id text, hmac_digest bytea, owner text, requester text, renewers text[], issued_ms bigint, expires_ms bigint,
  ends_ms bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT d.token_id, d.hmac_digest, d.owner, d.requester, d.renewers, unix_ms(d.issued_at), unix_ms(d.expires_at),
         unix_ms(d.ends_at)
    FROM delegation_tokens d
   WHERE d.expires_at > now() AND (_requester IS NULL OR _requester IN (d.owner, d.requester) OR _requester = ANY (d.renewers))
     AND (_owners IS NULL OR d.owner = ANY (_owners))
   ORDER BY d.issued_at, d.token_id
$$;
