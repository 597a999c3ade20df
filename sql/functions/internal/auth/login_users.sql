-- login_users: lists the users with their password hashes, for authentication by brokers.
--
-- Returns:   permissions is comma-separated; hash uses HMAC-SHA256; hash_sha512 may be NULL.
-- Tables:    users (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.login_users()
RETURNS TABLE (
  principal text, permissions text, salt bytea, iterations int, hash bytea, salt_sha512 bytea, iterations_sha512 int,
  hash_sha512 bytea)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT u.principal, array_to_string(u.permissions, ','), u.salt, u.iterations, u.hash,
         coalesce(u.salt_sha512, u.salt), coalesce(u.iterations_sha512, u.iterations), u.hash_sha512
    FROM users u
$$;
