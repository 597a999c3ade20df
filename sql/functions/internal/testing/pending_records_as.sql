-- pending_records_as: implements pending_records() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.pending_records_as(_ticket text, topic text)
RETURNS SETOF pgcursus.pending_record
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _caller  CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _xid     CONSTANT pg_catalog.xid8 := pg_current_xact_id_if_assigned();
  _log_id  bigint;  -- NULL: all topics
  _checked pg_catalog.text[] := '{}'::text[];
  _record  pgcursus.pending_record;
BEGIN
  IF pending_records_as.topic IS NOT NULL THEN
    _log_id := check_pending_access(_caller, pending_records_as.topic);
    _checked := ARRAY[pending_records_as.topic];
  END IF;
  IF _xid IS NULL THEN
    RETURN;
  END IF;
  -- A row that was restored from another server can have the same xid, but its xmin is older. A held row has the xid of
  -- the relay, not of its publisher.
  FOR _record IN
    SELECT t.name, r.id, r.partition, r.key, r.payload,
           record_timestamp(r.created_at),
           r.event_type, r.metadata,
           other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata),
           r.idempotency_key, r.deliver_at, text_of(r.payload), json_of(r.payload), text_of(r.key)
      FROM (SELECT o.id, o.log_id, o.partition, o.key, o.payload, o.created_at, o.event_type, o.metadata, o.headers,
                   o.schema_version, o.aggregate_version, o.idempotency_key, NULL::timestamptz AS deliver_at
              FROM outbox_records o
             WHERE o.xid = _xid AND age(o.xmin) <= 0 AND NOT o.is_held
             UNION ALL
            SELECT d.id, d.log_id, d.partition, d.key, d.payload, d.created_at, d.event_type, d.metadata, d.headers,
                   d.schema_version, d.aggregate_version, d.idempotency_key, d.deliver_at
              FROM delayed_records d
             WHERE d.deliver_at >= (SELECT earliest_due_time()) AND d.byte_count >= 0  -- selects the index
               AND d.xid = _xid AND age(d.xmin) <= 0) r
      JOIN topic_definitions t ON t.log_id = r.log_id
     WHERE _log_id IS NULL OR r.log_id = _log_id
     ORDER BY r.id
  LOOP
    IF _record.topic <> ALL (_checked) THEN
      PERFORM check_pending_access(_caller, _record.topic);
      _checked := _checked || _record.topic;
    END IF;
    RETURN NEXT _record;
  END LOOP;
END
$$;
