-- Users, their SCRAM credentials, and delegation tokens.
--
-- Problem
--   All brokers must accept the same users, and a password change must revoke everything that was obtained with the old
--   password. A client that has logged in with the old password could otherwise create a delegation token during or
--   after the change, and keep its access.
--
-- Design
--   Brokers authenticate clients themselves. They cache login_users(), and reload it after the notification "users".
--   set_user_as() and drop_user_as() change users for SQL, and set_credential() and delete_credential() for Kafka
--   clients (KIP-554). require_authentication() makes authentication mandatory for the whole cluster.
--
--   create_delegation_token() and change_delegation_token() implement KIP-48, and housekeeping calls
--   expire_delegation_tokens(). The broker authorizes those requests. See docs/operations/security.md#authentication.
--
-- Invariants
--   * No password or token secret is stored, only SCRAM credentials and a digest. Every user has at least one
--     credential (the constraint user_has_a_credential).
--   * A function that changes a credential or deletes a user first writes the user's row, and then calls
--     credentials_changed(), which deletes the user's tokens and console sessions.
--   * create_delegation_token() share-locks the user's row and compares credential_fingerprint() with that of the
--     login. A concurrent password change therefore either prevents the token or deletes it.
--   * While authentication is required, no change removes the last administrator (keep_an_administrator()).
--   * A user's kind changes only if the caller names it (user_after_change()).
--   * A user name cannot be mistaken for a database role, a token or the wildcard (check_user_name()).
--   * A broker can set cluster_settings.requires_authentication, but only waive_authentication_as() clears it.

-- login_users: lists the users and the unexpired delegation tokens with their credentials, for authentication by brokers.
--
-- Returns:   permissions is comma-separated; one credential may be NULL; owner and expires_ms are set for a token,
--            and user_id and kind for a user.
-- Tables:    users, delegation_tokens (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.login_users()
RETURNS TABLE (
  principal text, permissions text, scram_sha256 text, scram_sha512 text, fingerprint bytea, owner text, expires_ms bigint,
  user_id uuid, kind text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT u.principal, array_to_string(u.permissions, ','), u.scram_sha256::text, u.scram_sha512::text,
         credential_fingerprint(u.user_id, u.scram_sha256, u.scram_sha512), NULL, NULL, u.user_id, u.kind
    FROM users u
  UNION ALL
  SELECT d.token_id, '', d.scram_sha256, d.scram_sha512, credential_fingerprint(NULL, d.scram_sha256, d.scram_sha512),
         d.owner, unix_ms(d.expires_at), NULL, NULL
    FROM delegation_tokens d
   WHERE d.expires_at > now()
$$;

-- salt_secret: returns the cluster-wide secret from which brokers derive salts for principals that have none.
--
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.salt_secret()
RETURNS uuid
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT s.salt_secret FROM cluster_settings s
$$;

-- require_authentication: returns whether clients must authenticate. A broker calls it before it serves clients.
--
-- Arguments: _by_broker  the broker's enable_sasl setting.
-- Tables:    cluster_settings (written).
--
-- Once one broker has enabled SASL, all brokers require it until waive_authentication(). A misconfigured broker
-- therefore cannot grant administrator access to every client.
CREATE OR REPLACE FUNCTION pgcursus_internal.require_authentication(_by_broker boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF _by_broker THEN
    UPDATE cluster_settings s SET requires_authentication = true WHERE NOT s.requires_authentication;
    IF FOUND THEN
      PERFORM audit('require_authentication', 'cluster', NULL);
      PERFORM notify_brokers('control', 'users');
    END IF;
  END IF;
  RETURN (SELECT s.requires_authentication FROM cluster_settings s);
END
$$;

-- waive_authentication_as: implements waive_authentication() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.waive_authentication_as(_ticket text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.waive_authentication');
  PERFORM check_initial_rows();
  UPDATE cluster_settings s SET requires_authentication = false WHERE s.requires_authentication;
  IF FOUND THEN
    PERFORM audit('waive_authentication', 'cluster', NULL);
    PERFORM notify_brokers('control', 'users');
  END IF;
END
$$;

-- set_user_as: implements set_user() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.set_user_as(
  _ticket text, principal text, permissions text[], scram_sha256 text, scram_sha512 text, replace boolean, kind text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _granted      pg_catalog.text[] := ARRAY(SELECT DISTINCT lower(p COLLATE "C") FROM unnest(set_user_as.permissions) p ORDER BY 1);
  _before       pgcursus_internal.users;
  _after        pg_catalog.record;
  _has_password boolean := num_nonnulls(set_user_as.scram_sha256, set_user_as.scram_sha512) > 0;
  _is_new       boolean;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.set_user');
  PERFORM check_user_name(set_user_as.principal);
  IF set_user_as.replace AND set_user_as.permissions IS NOT NULL AND NOT _granted && '{admin,*}' THEN
    PERFORM keep_an_administrator(set_user_as.principal);
  END IF;

  SELECT u.* INTO _before FROM users u WHERE u.principal = set_user_as.principal FOR UPDATE;
  _is_new := NOT FOUND;
  SELECT a.* INTO _after FROM user_after_change(principal, kind, permissions) a;
  IF _is_new AND NOT _has_password THEN
    RAISE EXCEPTION USING ERRCODE = 'no_data_found', MESSAGE =
      format('user "%s" does not exist, so a password is required', set_user_as.principal);
  ELSIF _is_new AND set_user_as.principal <> btrim(set_user_as.principal) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE =
      format('invalid user name "%s": it begins or ends with a space', set_user_as.principal);
  ELSIF NOT _is_new AND NOT set_user_as.replace THEN
    RAISE EXCEPTION USING ERRCODE = 'unique_violation', MESSAGE =
      format('user "%s" already exists', set_user_as.principal);
  END IF;

  IF _is_new THEN
    INSERT INTO users (principal, kind, permissions, scram_sha256, scram_sha512)
    VALUES (set_user_as.principal, _after.kind, _after.permissions, set_user_as.scram_sha256, set_user_as.scram_sha512)
        ON CONFLICT DO NOTHING;
    IF NOT FOUND THEN  -- another transaction has just created the user
      RETURN set_user_as(_ticket, principal, permissions, scram_sha256, scram_sha512, replace, kind);
    END IF;
  ELSE
    UPDATE users u
       SET kind = _after.kind, permissions = _after.permissions, changed_at = now(),
           scram_sha256 = CASE WHEN _has_password THEN set_user_as.scram_sha256 ELSE u.scram_sha256 END,
           scram_sha512 = CASE WHEN _has_password THEN set_user_as.scram_sha512 ELSE u.scram_sha512 END
     WHERE u.principal = set_user_as.principal;
  END IF;
  IF _has_password THEN
    PERFORM credentials_changed(set_user_as.principal);
  ELSE
    PERFORM notify_brokers('control', 'users');
  END IF;
  PERFORM audit(CASE WHEN _is_new THEN 'create_user' ELSE 'alter_user' END, 'user', set_user_as.principal,
                jsonb_strip_nulls(jsonb_build_object(
                  'permissions', _after.permissions, 'sets_password', _has_password,
                  'kind', nullif(_after.kind, _before.kind),
                  'granted', nullif(ARRAY(SELECT unnest(_after.permissions) EXCEPT SELECT unnest(_before.permissions) ORDER BY 1), '{}'),
                  'revoked', nullif(ARRAY(SELECT unnest(_before.permissions) EXCEPT SELECT unnest(_after.permissions) ORDER BY 1), '{}'))));
  RETURN _is_new;
EXCEPTION WHEN check_violation THEN
  RAISE EXCEPTION USING ERRCODE = 'check_violation', MESSAGE = format('invalid credential for user "%s"', set_user_as.principal),
    HINT = 'Use the format of RFC 5803, with 4096 to 2000000 iterations.';
END
$$;

-- user_after_change: returns the kind and the permissions that a user will have. The change and its preview both use it.
--
-- Arguments: _kind, _permissions  NULL keeps the current value; _granted, _revoked  comma-separated and applied afterwards, or NULL.
-- Errors:    invalid_parameter_value.
-- Tables:    users (read).
--
-- Only a new user's kind follows from its permissions.
CREATE OR REPLACE FUNCTION pgcursus_internal.user_after_change(
  _principal text, _kind text, _permissions text[], _granted text DEFAULT NULL, _revoked text DEFAULT NULL,
  OUT kind text, OUT permissions text[])
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _added   CONSTANT text[] := string_to_array(lower(replace(coalesce(_granted, ''), ' ', '') COLLATE "C"), ',');
  _removed CONSTANT text[] := string_to_array(lower(replace(coalesce(_revoked, ''), ' ', '') COLLATE "C"), ',');
  _user    users;
  _held    text[];
BEGIN
  SELECT u.* INTO _user FROM users u WHERE u.principal = _principal;
  _held := ARRAY(SELECT lower(p COLLATE "C") FROM unnest(coalesce(_permissions, _user.permissions)) p);
  IF NOT (_held || _added) <@ (permission_names() || '*'::text) OR NOT _removed <@ permission_names() THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid permissions %s', _permissions || _added || _removed),
      HINT = 'The permissions are admin, topic.read, topic.write, group, transaction and *.';
  ELSIF _kind NOT IN ('acl', 'permissions') THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = format('invalid user kind "%s"', _kind),
      HINT = 'The kinds are acl and permissions.';
  ELSIF '*' = ANY (_held) AND _removed <> '{}' THEN
    _held := permission_names();
  END IF;
  permissions := ARRAY((SELECT unnest(_held) COLLATE "C" EXCEPT SELECT unnest(_removed)) UNION SELECT unnest(_added) ORDER BY 1);
  kind := coalesce(_kind, _user.kind, CASE WHEN permissions = '{}' THEN 'acl' ELSE 'permissions' END);
END
$$;

-- drop_user_as: implements drop_user() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_user_as(_ticket text, principal text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.drop_user');
  PERFORM force_synchronous_commit();
  PERFORM keep_an_administrator(drop_user_as.principal);
  DELETE FROM users u WHERE u.principal = drop_user_as.principal;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object', MESSAGE = format('user "%s" does not exist', drop_user_as.principal);
  END IF;
  PERFORM credentials_changed(drop_user_as.principal);
  PERFORM audit('delete_user', 'user', drop_user_as.principal);
  RETURN true;
END
$$;

-- set_credential: sets a user's SCRAM-SHA-256 or SCRAM-SHA-512 credential (KIP-554).
--
-- Arguments: _credential  in the format of the domain scram_credential, which names the mechanism.
-- Errors:    invalid_parameter_value for an invalid name; check_violation for an invalid credential.
-- Tables:    users (written), and as credentials_changed().
--
-- A new user is an ACL user without permissions. The other mechanism keeps its password.
CREATE OR REPLACE FUNCTION pgcursus_internal.set_credential(_principal text, _credential text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _is_sha512 boolean := starts_with(_credential, 'SCRAM-SHA-512');
  _is_new    boolean := NOT EXISTS (SELECT FROM users u WHERE u.principal = _principal);
BEGIN
  PERFORM check_user_name(_principal);
  INSERT INTO users AS u (principal, kind, permissions, scram_sha256, scram_sha512)
  VALUES (_principal, 'acl', '{}', CASE WHEN NOT _is_sha512 THEN _credential END, CASE WHEN _is_sha512 THEN _credential END)
  ON CONFLICT (principal) DO UPDATE
     SET scram_sha256 = coalesce(excluded.scram_sha256, u.scram_sha256),
         scram_sha512 = coalesce(excluded.scram_sha512, u.scram_sha512), changed_at = now();
  PERFORM credentials_changed(_principal);
  IF _is_new THEN
    PERFORM audit('create_user', 'user', _principal, '{"permissions": [], "kind": "acl", "sets_password": true}');
  END IF;
  PERFORM audit('set_credential', 'user', _principal, jsonb_build_object('mechanism', split_part(_credential, '$', 1)));
END
$$;

-- delete_credential: deletes a user's SCRAM-SHA-256 or SCRAM-SHA-512 credential, and the user with its last one (KIP-554).
--
-- Returns:   false if the credential does not exist.
-- Errors:    as keep_an_administrator().
-- Tables:    users (written), and as credentials_changed().
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_credential(_principal text, _is_sha512 boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _is_last boolean;
BEGIN
  SELECT num_nonnulls(u.scram_sha256, u.scram_sha512) = 1 INTO _is_last
    FROM users u
   WHERE u.principal = _principal AND CASE WHEN _is_sha512 THEN u.scram_sha512 ELSE u.scram_sha256 END IS NOT NULL
     FOR UPDATE;
  IF NOT FOUND THEN
    RETURN false;
  ELSIF _is_last THEN
    PERFORM keep_an_administrator(_principal);
    DELETE FROM users u WHERE u.principal = _principal;
  ELSE
    UPDATE users u
       SET scram_sha256 = CASE WHEN _is_sha512 THEN u.scram_sha256 END,
           scram_sha512 = CASE WHEN NOT _is_sha512 THEN u.scram_sha512 END, changed_at = now()
     WHERE u.principal = _principal;
  END IF;
  PERFORM credentials_changed(_principal);
  PERFORM audit('delete_credential', 'user', _principal,
                jsonb_build_object('mechanism', CASE WHEN _is_sha512 THEN 'SCRAM-SHA-512' ELSE 'SCRAM-SHA-256' END));
  IF _is_last THEN
    PERFORM audit('delete_user', 'user', _principal);
  END IF;
  RETURN true;
END
$$;

-- create_delegation_token: creates a delegation token (KIP-48) that is valid for one day unless renewed.
--
-- Arguments: _hmac_digest  the SHA-256 of the token's secret;
--            _scram_sha256, _scram_sha512  the credentials derived from the secret;
--            _fingerprint  credential_fingerprint() at the requester's login; NULL for a user of the configuration;
--            _lifetime_ms  the maximum lifetime, at most 7 days; 0 or less: 7 days.
-- Returns:   outcome  created, password_changed (since the requester's login) or too_many (the owner has 1,000 tokens);
--            the token's times in Unix milliseconds.
-- Tables:    users (read, locked), delegation_tokens (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.create_delegation_token(
  _token_id text, _hmac_digest bytea, _scram_sha256 text, _scram_sha512 text, _owner text, _requester text,
  _fingerprint bytea, _renewers text[], _lifetime_ms bigint,
  OUT outcome text, OUT issued_ms bigint, OUT expires_ms bigint, OUT ends_ms bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _lifetime interval := CASE WHEN _lifetime_ms BETWEEN 1 AND 604800000 THEN _lifetime_ms ELSE 604800000 END
                        * interval '1 millisecond';
BEGIN
  -- A concurrent password change either is visible below, or waits and then revokes this token.
  PERFORM FROM users u WHERE u.principal IN (_owner, _requester) ORDER BY u.principal FOR SHARE;
  IF _fingerprint IS NOT NULL AND NOT EXISTS (
       SELECT FROM users u
        WHERE u.principal = _requester
          AND credential_fingerprint(u.user_id, u.scram_sha256, u.scram_sha512) = _fingerprint) THEN
    outcome := 'password_changed';
  ELSIF (SELECT count(*) FROM delegation_tokens d WHERE d.owner = _owner) >= 1000 THEN
    outcome := 'too_many';
  ELSE
    INSERT INTO delegation_tokens AS d (
      token_id, hmac_digest, scram_sha256, scram_sha512, owner, requester, renewers, issued_at, expires_at, ends_at)
    VALUES (_token_id, _hmac_digest, _scram_sha256, _scram_sha512, _owner, _requester, _renewers, now(),
            now() + least(_lifetime, interval '1 day'), now() + _lifetime)
    RETURNING 'created', unix_ms(d.issued_at), unix_ms(d.expires_at), unix_ms(d.ends_at)
         INTO outcome, issued_ms, expires_ms, ends_ms;
    PERFORM audit('create_delegation_token', 'delegation_token', _token_id,
                  jsonb_build_object('owner', _owner, 'renewers', _renewers, 'ends_at', now() + _lifetime));
    PERFORM notify_brokers('control', 'users');
  END IF;
END
$$;

-- change_delegation_token: renews or expires a delegation token (KIP-48).
--
-- Arguments: _hmac_digest  identifies the token;
--            _requester  must be the owner, the requester or a renewer; NULL: an administrator;
--            _period_ms  the new validity from now, capped by the maximum lifetime; 0 or less expires it immediately.
-- Returns:   the expiry time in Unix milliseconds; NULL if the requester has no such token.
-- Tables:    delegation_tokens (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.change_delegation_token(_hmac_digest bytea, _requester text, _period_ms bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _expires_at pg_catalog.timestamptz;
  _token_id   pg_catalog.text;
BEGIN
  UPDATE delegation_tokens d
     SET expires_at = least(d.ends_at, now() + greatest(0, least(_period_ms, 604800000)) * interval '1 millisecond'),
         hmac_digest = CASE WHEN _period_ms > 0 THEN d.hmac_digest END
   WHERE d.hmac_digest = _hmac_digest AND d.expires_at > now()
     AND (_requester IS NULL OR _requester IN (d.owner, d.requester) OR _requester = ANY (d.renewers))
  RETURNING d.token_id, d.expires_at INTO _token_id, _expires_at;
  IF FOUND THEN
    PERFORM notify_brokers('control', 'users');
  END IF;
  PERFORM audit(CASE WHEN _period_ms > 0 THEN 'renew_delegation_token' ELSE 'expire_delegation_token' END,
                'delegation_token', _token_id, jsonb_build_object('expires_at', _expires_at))
    WHERE _token_id IS NOT NULL;
  RETURN unix_ms(_expires_at);
END
$$;

-- delegation_token_state: explains why change_delegation_token() did not change a token.
--
-- Returns:   expired; valid, if the requester may not change it; NULL if it does not exist or was revoked.
-- Tables:    delegation_tokens (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.delegation_token_state(_hmac_digest bytea)
RETURNS text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT CASE WHEN d.expires_at > now() THEN 'valid' ELSE 'expired' END
    FROM delegation_tokens d
   WHERE d.hmac_digest = _hmac_digest
$$;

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

-- expire_delegation_tokens: deletes expired delegation tokens and notifies the brokers, which revoke their logins.
--
-- Returns:   done  the number of tokens deleted; more  always false.
-- Tables:    delegation_tokens (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_delegation_tokens(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  DELETE FROM delegation_tokens d WHERE d.expires_at <= now();
  GET DIAGNOSTICS done = ROW_COUNT;
  more := false;
  IF done > 0 THEN
    PERFORM notify_brokers('control', 'users');
  END IF;
END
$$;

-- permission_names (private): the permissions that a user can have, and for which * stands.
CREATE OR REPLACE FUNCTION pgcursus_internal.permission_names()
RETURNS text[]
LANGUAGE sql IMMUTABLE
RETURN '{admin,topic.read,topic.write,group,transaction}'::text[];

-- credential_fingerprint (private): returns 32 bytes that change whenever the user's ID or one of the two credentials does.
--
-- Arguments: _user_id  NULL for a delegation token.
CREATE OR REPLACE FUNCTION pgcursus_internal.credential_fingerprint(_user_id uuid, _scram_sha256 text, _scram_sha512 text)
RETURNS bytea
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT sha256(convert_to(concat(_user_id, ' ', _scram_sha256, ' ', _scram_sha512), 'UTF8'))
$$;

-- check_user_name (private): rejects a name that no user can have.
--
-- Errors:    invalid_parameter_value.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_user_name(_principal text)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _principal IS NULL OR octet_length(_principal) NOT BETWEEN 1 AND 249 OR _principal ~ E'[\\x01-\\x1f\\x7f-\\x9f]'
     OR _principal = '*' OR _principal LIKE 'role:%' OR _principal ~ '^token-[0-9a-f-]{36}$' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = format('invalid user name "%s"', _principal),
      HINT = 'Use 1 to 249 bytes without control characters. "*", the prefix "role:" and delegation token IDs are reserved.';
  END IF;
END
$$;

-- keep_an_administrator (private): fails if the cluster would have no administrator without the user _principal.
--
-- Errors:    PC001 user_rejected {reason} for a broker's client, and otherwise object_not_in_prerequisite_state.
-- Tables:    cluster_settings (read), users (locked).
--
-- The database learns of an administrator in sasl_users only when that user is the client.
CREATE OR REPLACE FUNCTION pgcursus_internal.keep_an_administrator(_principal text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _client CONSTANT jsonb := current_client();
  _reason CONSTANT text := format('user "%s" is the last administrator; give another user the permission admin first', _principal);
BEGIN
  IF NOT (SELECT s.requires_authentication FROM cluster_settings s)
     OR ARRAY(SELECT u.principal::text FROM users u WHERE u.permissions && '{admin,*}' ORDER BY u.principal FOR UPDATE) <> ARRAY[_principal] THEN
    RETURN;
  ELSIF _client IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', MESSAGE = _reason;
  ELSIF NOT coalesce(string_to_array(_client ->> 'permissions', ',') && '{admin,*}', false)
        OR EXISTS (SELECT FROM users u WHERE u.principal = _client ->> 'user') THEN
    PERFORM raise_error('user_rejected', jsonb_build_object('reason', _reason));
  END IF;
END
$$;

-- credentials_changed (private): revokes what was obtained with a user's previous password, and notifies the brokers.
--
-- Tables:    delegation_tokens, console_sessions (written).
--
-- The caller has updated or deleted the user's row, which serializes it with create_delegation_token().
CREATE OR REPLACE FUNCTION pgcursus_internal.credentials_changed(_principal text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  DELETE FROM delegation_tokens d WHERE _principal IN (d.owner, d.requester);
  DELETE FROM console_sessions s WHERE s.principal = _principal;
  PERFORM notify_brokers('control', 'users');
END
$$;
