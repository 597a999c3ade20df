-- delete_credential: deletes a user's SCRAM-SHA-256 or SCRAM-SHA-512 credential, and the user with its last one (KIP-554).
--
-- Returns:   false if the credential does not exist.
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
