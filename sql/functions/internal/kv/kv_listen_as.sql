-- kv_listen_as: implements kv_listen() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_listen_as(_ticket text, bucket text)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _source  pg_catalog.text := '_kv_' || (bucket_for_role(verified_caller(_ticket), 'read_bucket', kv_listen_as.bucket)).name;
  _channel pg_catalog.text := topic_channel(_source);
BEGIN
  PERFORM pg_advisory_lock_shared(1885823845, hashtext(_source));
  EXECUTE format('LISTEN %I', _channel);
  RETURN _channel;
END
$$;
