-- The secret that proves an SQL role's identity must not be in a dump, which is often given to people with fewer rights.

-- Declared IMMUTABLE so that it can fill a generated column, whose value pg_dump omits and a restore computes again.
CREATE FUNCTION pgcursus_internal.random_secret(_trigger uuid) RETURNS uuid
LANGUAGE sql IMMUTABLE
RETURN CASE WHEN _trigger IS NOT NULL THEN gen_random_uuid() END;
COMMENT ON FUNCTION pgcursus_internal.random_secret IS 'Returns a new random value for cluster_settings.signing_secret.';

ALTER TABLE pgcursus_internal.cluster_settings
  ADD COLUMN signing_secret uuid GENERATED ALWAYS AS (pgcursus_internal.random_secret(salt_secret)) STORED;
COMMENT ON COLUMN pgcursus_internal.cluster_settings.signing_secret IS
  'Key of ticket_for() and signed_setting(). It changes with every restore, and whenever salt_secret is assigned.';
