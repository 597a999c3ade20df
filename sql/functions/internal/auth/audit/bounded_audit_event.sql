-- bounded_audit_event: completes an audit event and truncates its fields to the lengths that audit_events allows.
CREATE OR REPLACE FUNCTION pgcursus_internal.bounded_audit_event(_event pgcursus_internal.audit_events)
RETURNS pgcursus_internal.audit_events
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  _event.event_id := nextval('audit_event_ids');
  _event.database_user := session_user::text;
  _event.principal := left(_event.principal, 256);
  _event.address := left(_event.address, 64);
  _event.protocol := left(_event.protocol, 16);
  _event.operation := left(_event.operation, 64);
  _event.object_type := left(_event.object_type, 64);
  _event.object_name := left(_event.object_name, 1000);
  RETURN _event;
END
$$;
