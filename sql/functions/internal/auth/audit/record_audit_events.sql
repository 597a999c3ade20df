-- record_audit_events: stores a broker's batch of logins, reads, denials and changes that did not commit.
--
-- Arguments: _events  a JSON array, as broker/auth/audit.c writes it.
-- Errors:    22023 for an event that claims to be a successful change. Only audit() records those.
-- Tables:    audit_events (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.record_audit_events(_events jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _given pg_catalog.jsonb;
  _event pgcursus_internal.audit_events;
BEGIN
  PERFORM set_config('synchronous_commit', 'local', true);
  FOR _given IN SELECT jsonb_array_elements(_events) LOOP
    _event := jsonb_populate_record(NULL::audit_events, _given);
    IF _event.outcome = 'ok' AND _event.operation NOT IN ('login', 'read_records', 'suppressed') THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
        MESSAGE = format('cannot record operation "%s" as successful outside its transaction', _event.operation);
    END IF;
    -- The broker's clock is believed within limits, so that an event cannot be backdated beyond the retention time.
    _event.occurred_at := greatest(now() - interval '12 hours',
                                   least(clock_timestamp(), to_timestamp((_given ->> 'time_us')::float8 / 1e6)));
    _event.details := jsonb_strip_nulls(jsonb_build_object(
      CASE _event.operation WHEN 'login' THEN 'method' ELSE 'reason' END, left(_given ->> 'detail', 256)));
    _event := bounded_audit_event(_event);
    INSERT INTO audit_events VALUES (_event.*);
  END LOOP;
END
$$;
