-- credential_fingerprint: returns 32 bytes that change whenever one of the two credentials does.
CREATE OR REPLACE FUNCTION pgcursus_internal.credential_fingerprint(_scram_sha256 text, _scram_sha512 text)
RETURNS bytea
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT sha256(convert_to(concat(_scram_sha256, ' ', _scram_sha512), 'UTF8'))
$$;
