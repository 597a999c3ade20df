-- short_key: shortens a key so that it fits in an index.
--
-- Arguments: _key  an aggregate's key or an event id, of any length.
-- Returns:   the key itself if below 1,000 bytes; else its prefix and SHA-256, 1,000 bytes in all, so the two forms
--            cannot collide.
-- Errors:    none.
-- Tables:    none.
--
-- Not declared STRICT, which would prevent inlining and make PostgreSQL parse the body in every calling query.
CREATE OR REPLACE FUNCTION pgcursus_internal.short_key(_key bytea)
RETURNS bytea
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT CASE WHEN octet_length(_key) < 1000 THEN _key
              ELSE substr(_key, 1, 968) || sha256(_key) END
$$;
