-- set_credential: replaces a user's SCRAM-SHA-256 or SCRAM-SHA-512 credential.
--
-- Returns:   false if the user does not exist.
-- Errors:    check_violation for an invalid salt, iteration count or hash.
-- Tables:    users, delegation_tokens (written).
--
-- The other mechanism keeps the old password. Delegation tokens are revoked, as in set_user().
CREATE OR REPLACE FUNCTION pgcursus_internal.set_credential(
  _principal text, _is_sha512 boolean, _salt bytea, _iterations int, _hash bytea)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _is_sha512 THEN
    UPDATE users u
       SET (salt_sha512, iterations_sha512, hash_sha512, changed_at) = (_salt, _iterations, _hash, now())
     WHERE u.principal = _principal;
  ELSE
    UPDATE users u
       SET (salt_sha512, iterations_sha512, salt, iterations, hash, changed_at) =
           (coalesce(u.salt_sha512, u.salt), coalesce(u.iterations_sha512, u.iterations), _salt, _iterations, _hash,
            now())
     WHERE u.principal = _principal;
  END IF;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  DELETE FROM delegation_tokens d WHERE d.owner = _principal;
  PERFORM audit('set_credential', 'user', _principal,
                jsonb_build_object('mechanism', CASE WHEN _is_sha512 THEN 'SCRAM-SHA-512' ELSE 'SCRAM-SHA-256' END));
  PERFORM notify_brokers('control', 'users');
  RETURN true;
END
$$;
