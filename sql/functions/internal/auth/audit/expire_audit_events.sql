-- expire_audit_events: deletes audit events that are older than the retention time; see set_audit_retention().
--
-- Returns:   done  the number of events deleted; more  whether others may be due.
-- Tables:    cluster_settings (read), audit_events (written).
--
-- The retention time is not an argument, because a broker could then erase the log.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_audit_events(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _before CONSTANT pg_catalog.timestamptz := (SELECT now() - s.audit_retention FROM cluster_settings s);
  _from   CONSTANT pg_catalog.timestamptz := sweep_start('pgcursus.audit_sweep');
BEGIN
  DELETE FROM audit_events e
   WHERE e.event_id = ANY (ARRAY(SELECT o.event_id FROM audit_events o WHERE o.occurred_at >= _from AND o.occurred_at < _before
                                  ORDER BY o.occurred_at LIMIT 5000));
  GET DIAGNOSTICS done = ROW_COUNT;
  more := done = 5000;
  PERFORM end_sweep('pgcursus.audit_sweep', CASE WHEN more THEN _from ELSE _before END);
END
$$;
