-- The audit log.
--
-- Problem
--   Operators need to know which principal has made each administrative change. A log that brokers write after the fact
--   would miss the changes of SQL clients, and those of a broker that crashes after the commit. A broker must also be
--   unable to erase the log.
--
-- Design
--   The function that makes a change calls audit(), which inserts into audit_events in the same transaction. The event
--   names the broker's client or the database role (auth/callers.sql). The broker then gets the events for its own log
--   from client_audit_events().
--
--   Logins, reads, denials and failed changes have no such transaction, so brokers send them to record_audit_events()
--   in batches. Housekeeping calls expire_audit_events(). See docs/operations/security.md#audit-log.
--
-- Invariants
--   * A change and its event commit together. The exception is a full disk, on which audit() only warns for the
--     operations that can free space.
--   * record_audit_events() rejects an event that claims to be a successful change, and backdates no event by more than
--     12 hours.
--   * expire_audit_events() takes the retention time from cluster_settings, where set_audit_retention_as() keeps it at
--     one day or more.
--   * audit() splits large details into several events (split_audit_details()), so padding cannot hide a change.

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
                    'delete_bucket', 'delete_key', 'purge_key', 'delete_object', 'abort_transaction') THEN
    BEGIN
      INSERT INTO audit_events SELECT * FROM unnest(_events);
    EXCEPTION WHEN disk_full OR internal_error THEN  -- these operations are the way to free space; the second is for a quota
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

-- changed_fields: returns the members of _new that differ from those of _old, as the details of an audit event.
--
-- A member that only _old has becomes null. Clients can store any topic config, so a value is hidden if its name
-- suggests a secret.
CREATE OR REPLACE FUNCTION pgcursus_internal.changed_fields(_old jsonb, _new jsonb)
RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT coalesce(jsonb_object_agg(k.name, CASE WHEN k.name COLLATE "C" ~* 'passw|secret|token|credential|jaas|key|user.info'
                                                THEN '"[hidden]"' ELSE _new -> k.name END), '{}')
    FROM jsonb_object_keys(_old || _new) AS k (name)
   WHERE coalesce(_old -> k.name, 'null') <> coalesce(_new -> k.name, 'null')
$$;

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

-- set_audit_retention_as: implements set_audit_retention() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.set_audit_retention_as(_ticket text, retention interval)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.set_audit_retention');
  PERFORM check_initial_rows();
  IF retention IS NULL OR retention NOT BETWEEN interval '1 day' AND interval '100 years' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid audit retention "%s": expected 1 day to 100 years', retention);
  END IF;
  UPDATE cluster_settings s SET audit_retention = retention WHERE s.audit_retention <> retention;
  PERFORM audit('set_audit_retention', 'cluster', NULL, jsonb_build_object('retention', retention));
END
$$;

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

-- split_audit_details (private): splits the details of a change into parts for one audit event each, without losing any.
--
-- Returns:   _value itself if it has at most 4,096 bytes. Otherwise the parts of each member or element, each in an
--            object or array of its own; for a string, pieces of 600 characters, which fit even if all are escaped.
CREATE OR REPLACE FUNCTION pgcursus_internal.split_audit_details(_value jsonb)
RETURNS SETOF jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _text CONSTANT text := _value #>> '{}';
BEGIN
  IF octet_length(_value::text) <= 4096 THEN
    RETURN NEXT _value;
  ELSIF jsonb_typeof(_value) = 'object' THEN
    RETURN QUERY SELECT jsonb_build_object(left(m.key, 256), p.part)
                   FROM jsonb_each(_value) m, split_audit_details(m.value) AS p (part);
  ELSIF jsonb_typeof(_value) = 'array' THEN
    RETURN QUERY SELECT jsonb_build_array(p.part)
                   FROM jsonb_array_elements(_value) e, split_audit_details(e.value) AS p (part);
  ELSE
    RETURN QUERY SELECT to_jsonb(substr(_text, s.start, 600)) FROM generate_series(1, length(_text), 600) AS s (start);
  END IF;
END
$$;

-- bounded_audit_event (private): completes an audit event and truncates its fields to the lengths that audit_events allows.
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
