-- audit: records an administrative change in the audit log, in the transaction that makes it.
--
-- Arguments: _operation, _object_type, _object_name  as in the view audit_log; _details  never a secret;
--            _outcome  'rejected' if the function declines the change without raising an error.
-- Tables:    audit_events (written).
--
-- The change is attributed to current_client(), or else to the role whose code has made it. Large details become several
-- events with the same time, so that padding cannot hide a change.
CREATE OR REPLACE FUNCTION pgcursus_internal.audit(
  _operation text, _object_type text, _object_name text, _details jsonb DEFAULT '{}', _outcome text DEFAULT 'ok')
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _client CONSTANT jsonb := current_client();
  _event  audit_events;
  _events audit_events[];
  _lines  text;
BEGIN
  _event.occurred_at := clock_timestamp();
  _event.principal := coalesce(_client ->> 'principal', 'role:' || verified_setting('pgcursus.acting_role', statement_timestamp()),
                               'role:' || sql_role());
  _event.address := CASE WHEN _client IS NULL THEN host(inet_client_addr()) ELSE _client ->> 'address' END;
  _event.protocol := coalesce(_client ->> 'protocol', 'sql');
  _event.operation := _operation;
  _event.object_type := _object_type;
  _event.object_name := _object_name;
  _event.outcome := _outcome;
  _event.occurrences := 1;
  FOR _event.details IN SELECT split_audit_details(coalesce(_details, '{}')) LOOP
    _events := array_append(_events, bounded_audit_event(_event));
  END LOOP;

  IF _operation IN ('delete_topic', 'truncate_topic', 'delete_records', 'alter_topic', 'alter_topic_configs',
                    'delete_bucket', 'abort_transaction') THEN
    BEGIN
      INSERT INTO audit_events SELECT * FROM unnest(_events);
    EXCEPTION WHEN disk_full THEN  -- these operations are the way to free space
      RAISE WARNING 'could not write audit event because the disk is full: %', to_jsonb(_events);
    END;
  ELSE
    INSERT INTO audit_events SELECT * FROM unnest(_events);
  END IF;

  -- The events are collected for client_audit_events() in a setting, which a rollback to a savepoint also resets.
  -- Reading them back from the table would make concurrent SERIALIZABLE transactions conflict.
  IF _client IS NULL THEN
    RETURN;
  END IF;
  FOREACH _event IN ARRAY _events LOOP
    IF current_setting('pgcursus.audit_omitted') = '0' THEN
      _lines := current_setting('pgcursus.audit_events') || ',' || to_jsonb(_event)::text;
      IF octet_length(_lines) <= 262144 THEN
        PERFORM set_config('pgcursus.audit_events', _lines, true);
        CONTINUE;
      END IF;
    END IF;
    PERFORM set_config('pgcursus.audit_omitted', (current_setting('pgcursus.audit_omitted')::bigint + 1)::text, true);
  END LOOP;
END
$$;
