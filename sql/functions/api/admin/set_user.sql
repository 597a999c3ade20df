-- set_user: creates a user, or replaces its password and permissions.
--
-- Arguments: principal    at most 249 bytes, without control characters; not '*', and not starting with 'role:', which
--              denotes a database role;
--            permissions  any of admin, topic.read, topic.write, group, transaction and *; a user with none is
--              restricted to what ACLs allow; NULL keeps an existing user's permissions and gives a new user none;
--            scram_sha256, scram_sha512  the password's SCRAM credentials in the format of RFC 5803,
--              SCRAM-SHA-256$ITERATIONS:SALT$STOREDKEY:SERVERKEY; one may be NULL; both NULL keeps the password;
--            replace      whether an existing user may be replaced.
-- Returns:   true if the user was created.
-- Example:   SELECT pgcursus.set_user('billing', '{topic.read,group}', NULL, NULL, true);
-- Errors:    invalid_parameter_value; check_violation for a malformed credential; unique_violation if the user exists and
--            replace is false; no_data_found if a new user has no password.
-- Tables:    users, delegation_tokens, console_sessions (written).
--
-- For administrators. `pgcursus user add` computes the credentials, so the password never reaches the server.
CREATE OR REPLACE FUNCTION pgcursus.set_user(
  principal text, permissions text[], scram_sha256 text, scram_sha512 text, replace boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _granted      text[] := ARRAY(SELECT DISTINCT lower(p COLLATE "C") FROM unnest(set_user.permissions) p ORDER BY 1);
  _has_password boolean := num_nonnulls(set_user.scram_sha256, set_user.scram_sha512) > 0;
  _is_new       boolean;
BEGIN
  PERFORM check_user_name(set_user.principal);
  IF NOT _granted <@ '{admin,topic.read,topic.write,group,transaction,*}'::text[] THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = format('invalid permissions %s', permissions),
      HINT = 'The permissions are admin, topic.read, topic.write, group, transaction and *.';
  END IF;

  PERFORM FROM users u WHERE u.principal = set_user.principal FOR UPDATE;
  _is_new := NOT FOUND;
  IF _is_new AND NOT _has_password THEN
    RAISE EXCEPTION USING ERRCODE = 'no_data_found', MESSAGE =
      format('user "%s" does not exist, so a password is required', set_user.principal);
  ELSIF NOT _is_new AND NOT set_user.replace THEN
    RAISE EXCEPTION USING ERRCODE = 'unique_violation', MESSAGE =
      format('user "%s" already exists', set_user.principal);
  END IF;

  IF _is_new THEN
    INSERT INTO users (principal, permissions, scram_sha256, scram_sha512)
    VALUES (set_user.principal, _granted, set_user.scram_sha256, set_user.scram_sha512);
  ELSE
    UPDATE users u
       SET permissions = CASE WHEN set_user.permissions IS NULL THEN u.permissions ELSE _granted END, changed_at = now(),
           scram_sha256 = CASE WHEN _has_password THEN set_user.scram_sha256 ELSE u.scram_sha256 END,
           scram_sha512 = CASE WHEN _has_password THEN set_user.scram_sha512 ELSE u.scram_sha512 END
     WHERE u.principal = set_user.principal;
  END IF;
  IF _has_password THEN
    PERFORM credentials_changed(set_user.principal);
  ELSE
    PERFORM notify_brokers('control', 'users');
  END IF;
  PERFORM audit(CASE WHEN _is_new THEN 'create_user' ELSE 'alter_user' END, 'user', set_user.principal,
                (SELECT jsonb_build_object('permissions', u.permissions, 'sets_password', _has_password)
                   FROM users u WHERE u.principal = set_user.principal));
  RETURN _is_new;
END
$$;
