-- set_credential: sets a user's SCRAM-SHA-256 or SCRAM-SHA-512 credential (KIP-554).
--
-- Arguments: _credential  in the format of the domain scram_credential, which names the mechanism.
-- Errors:    invalid_parameter_value for an invalid name; check_violation for an invalid credential.
-- Tables:    users (written), and as credentials_changed().
--
-- A new user has no permissions, so only ACLs give it access. The other mechanism keeps its password.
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
  INSERT INTO users AS u (principal, permissions, scram_sha256, scram_sha512)
  VALUES (_principal, '{}', CASE WHEN NOT _is_sha512 THEN _credential END, CASE WHEN _is_sha512 THEN _credential END)
  ON CONFLICT (principal) DO UPDATE
     SET scram_sha256 = coalesce(excluded.scram_sha256, u.scram_sha256),
         scram_sha512 = coalesce(excluded.scram_sha512, u.scram_sha512), changed_at = now();
  PERFORM credentials_changed(_principal);
  IF _is_new THEN
    PERFORM audit('create_user', 'user', _principal, '{"permissions": [], "sets_password": true}');
  END IF;
  PERFORM audit('set_credential', 'user', _principal, jsonb_build_object('mechanism', split_part(_credential, '$', 1)));
END
$$;
