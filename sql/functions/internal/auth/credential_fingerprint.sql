-- credential_fingerprint: returns 32 bytes that change whenever the user's ID or one of the two credentials does.
--
-- Arguments: _user_id  NULL for a delegation token.
CREATE OR REPLACE FUNCTION pgcursus_internal.credential_fingerprint(_user_id uuid, _scram_sha256 text, _scram_sha512 text)
RETURNS bytea
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT sha256(convert_to(concat(_user_id, ' ', _scram_sha256, ' ', _scram_sha512), 'UTF8'))
$$;
