-- set_user: creates a user, or replaces its password and permissions.
--
-- Arguments: _principal    at most 249 bytes, without spaces or commas; not '*', and not starting with 'role:', which
--              denotes a database role;
--            _permissions  any of admin, topic.read, topic.write, group, transaction and *;
--            _salt, _iterations, _hash  the password's PBKDF2-HMAC-SHA256 (32 bytes), optionally followed by its
--              PBKDF2-HMAC-SHA512 (64 bytes); all NULL keeps an existing user's password;
--            _replace      whether an existing user may be replaced.
-- Returns:   true if the user was created.
-- Example:   SELECT pgcursus.set_user('billing', '{topic.read,group}', NULL, NULL, NULL, true);
-- Errors:    invalid_parameter_value; unique_violation if the user exists and _replace is false; no_data_found if a new
--            user has no password.
-- Tables:    users, delegation_tokens (written).
--
-- For administrators. `pgcursus user add` computes the hash, so the password never reaches the server.
CREATE OR REPLACE FUNCTION pgcursus.set_user(
  _principal text, _permissions text[], _salt bytea, _iterations int, _hash bytea,
  _replace boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _granted text[];
  _sha256  bytea := substr(_hash, 1, 32);
  _sha512  bytea := CASE WHEN octet_length(_hash) > 32 THEN substr(_hash, 33) END;
  _is_new  boolean;
BEGIN
  IF _principal IS NULL OR octet_length(_principal) NOT BETWEEN 1 AND 249
     OR _principal ~ '[[:space:][:cntrl:],]' OR _principal = '*' OR _principal LIKE 'role:%' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = format('invalid user name "%s"', _principal),
      HINT = 'Use 1 to 249 bytes without spaces or commas. "*" and the prefix "role:" are reserved.';
  END IF;
  SELECT array_agg(DISTINCT lower(p.name)) INTO _granted FROM unnest(_permissions) AS p(name);
  IF coalesce(cardinality(_granted), 0) = 0
     OR NOT _granted <@ '{admin,topic.read,topic.write,group,transaction,*}'::text[] THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE =
      'permissions must be one or more of admin, topic.read, topic.write, group, transaction and *';
  END IF;

  PERFORM FROM users u WHERE u.principal = _principal FOR UPDATE;
  _is_new := NOT FOUND;
  IF _is_new AND _hash IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'no_data_found', MESSAGE =
      format('user "%s" does not exist, so a password is required', _principal);
  ELSIF NOT _is_new AND NOT _replace THEN
    RAISE EXCEPTION USING ERRCODE = 'unique_violation', MESSAGE =
      format('user "%s" already exists', _principal);
  END IF;

  IF _is_new THEN
    INSERT INTO users (principal, permissions, salt, iterations, hash, hash_sha512)
    VALUES (_principal, _granted, _salt, _iterations, _sha256, _sha512);
  ELSE
    UPDATE users u
       SET permissions = _granted, changed_at = now(), hash = coalesce(_sha256, u.hash),
           hash_sha512 = CASE WHEN _hash IS NULL THEN u.hash_sha512 ELSE _sha512 END,
           salt_sha512 = CASE WHEN _hash IS NULL THEN u.salt_sha512 END,
           iterations_sha512 = CASE WHEN _hash IS NULL THEN u.iterations_sha512 END,
           salt = CASE WHEN _hash IS NULL THEN u.salt ELSE _salt END,
           iterations = CASE WHEN _hash IS NULL THEN u.iterations ELSE _iterations END
     WHERE u.principal = _principal;
  END IF;
  IF _hash IS NOT NULL THEN  -- they may have been created with the old password
    DELETE FROM delegation_tokens d WHERE d.owner = _principal;
  END IF;
  PERFORM audit(CASE WHEN _is_new THEN 'create_user' ELSE 'alter_user' END, 'user', _principal,
                jsonb_build_object('permissions', _granted, 'sets_password', _hash IS NOT NULL));
  PERFORM notify_brokers('control', 'users');
  RETURN _is_new;
END
$$;
