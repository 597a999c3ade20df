-- set_client: names the client for which a broker makes the calls that follow in this transaction; see current_client().
--
-- Arguments: _principal, _address, _protocol  as in the view audit_log; a NULL protocol: the broker's own work;
--            _user  the user whose limits apply, which for a delegation token is its owner; NULL: unauthenticated.
CREATE OR REPLACE FUNCTION pgcursus_internal.set_client(_principal text, _user text, _address text, _protocol text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _client CONSTANT pg_catalog.text := CASE WHEN _protocol IS NOT NULL THEN jsonb_build_object(
    'principal', _principal, 'user', nullif(_user, ''), 'address', _address, 'protocol', _protocol)::text END;
BEGIN
  PERFORM set_config('pgcursus.client', signed_setting('pgcursus.client', _client, now()), true),
          set_config('pgcursus.audit_events', '', true),
          set_config('pgcursus.audit_omitted', '0', true);
END
$$;
