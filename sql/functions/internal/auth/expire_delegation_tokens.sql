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
