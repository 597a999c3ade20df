-- client_audit_events: returns the audit events since set_client(), for the broker's log.
--
-- Returns:   the events in order. Beyond 256 KiB, one row with the operation "omitted" counts the rest, which are in
--            the audit log nevertheless.
CREATE OR REPLACE FUNCTION pgcursus_internal.client_audit_events()
RETURNS TABLE (principal text, address text, protocol text, operation text, object_type text, object_name text,
               details text, outcome text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _client  CONSTANT pg_catalog.jsonb := current_client();
  _omitted CONSTANT bigint := current_setting('pgcursus.audit_omitted')::bigint;
BEGIN
  RETURN QUERY
  SELECT e.principal, e.address, e.protocol, e.operation, e.object_type, e.object_name, nullif(e.details::text, '{}'),
         e.outcome
    FROM jsonb_populate_recordset(NULL::audit_events,
                                  ('[' || substr(current_setting('pgcursus.audit_events'), 2) || ']')::jsonb) e;
  IF _omitted > 0 THEN
    RETURN QUERY SELECT _client ->> 'principal', _client ->> 'address', _client ->> 'protocol', 'omitted', NULL, NULL,
                        jsonb_build_object('events', _omitted)::text, 'ok';
  END IF;
END
$$;
