-- append_events: appends events of several streams to one partition, checking each stream's version.
--
-- Arguments: _log_id, _revision, _partition, _require_isr, _min_insync  as append();
--            _keys      the streams, each at most once;
--            _versions  the new version of each stream; 0 or NULL is always a conflict;
--            _payloads, _event_types, _schema_versions, _metadata  the events;
--            _event_ids, _payload_digests, _producer_id, _producer_epoch, _sequence  only for a topic with
--              aggregate_replay, where a call takes one event; else NULL.
-- Returns:   status  appended: see event_statuses; original_unknown: the producer has used the sequence for another
--              event; else as append();
--            base_offset, last_offset, appended_count, appended_at  describe the appended events, whose offsets are
--              consecutive;
--            current_value, expected_value, log_epoch, is_above_watermark, reason  as append();
--            event_statuses  NULL if all were appended; else per event:
--              appended;
--              duplicate         event_values is its offset;
--              version_conflict  event_values is the current version;
--              other_partition   event_values is the stream's partition;
--              version_taken     another event has this version;
--              event_id_taken    another event has this event id;
--              original_removed  the event with this version is no longer retained;
--              stream_reserved   an open transaction (its ID is event_values) has appended to the stream.
-- Errors:    serialization_failure if the key was concurrently appended to another partition, after a change of the
--            partition count: retry; invalid_parameter_value if the array lengths differ, or log or partition is NULL.
-- Tables:    stream_reservations (read), stream_versions (read, written); as append().
--
-- A rejected event does not affect the others. Versions are checked under the partition lock. Conflicts between two
-- partitions are caught by the primary key of stream_versions.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_events(
  _log_id bigint, _revision bigint, _partition int, _require_isr boolean,
  _min_insync int, _keys bytea[], _versions bigint[], _payloads bytea[], _event_types text[],
  _schema_versions bigint[], _metadata text[], _event_ids text[], _payload_digests text[],
  _producer_id text, _producer_epoch bigint, _sequence bigint)
RETURNS pgcursus_internal.append_events_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_sort = off
AS $$
#print_strict_params off
DECLARE
  _count    int := cardinality(_keys);
  _accepted int;
  _statuses pgcursus_internal.append_status[];
  _values   bigint[];
  _keep     boolean[];
  _result   pgcursus_internal.append_result;
  _inserted int;
BEGIN
  IF _count IS NULL OR _count < 1 OR cardinality(_payloads) IS DISTINCT FROM _count
     OR cardinality(_event_ids) <> 1 OR (_event_ids IS NOT NULL AND _count <> 1) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('payload count %s does not match key count %s', cardinality(_payloads), _count);
  END IF;
  IF lock_partition(_log_id, _partition) IS NOT TRUE THEN
    IF _log_id IS NULL OR _partition IS NULL THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
        MESSAGE = 'log and partition must not be null';
    END IF;
    RETURN ROW('partition_locked', NULL, NULL, 0, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)::append_events_result;
  END IF;

  IF _event_ids IS NULL THEN
    SELECT array_agg(d.status ORDER BY d.n), array_agg(d.value ORDER BY d.n),
           (count(*) FILTER (WHERE d.status = 'appended'))::int
      INTO _statuses, _values, _accepted
      FROM (SELECT CASE WHEN r.transaction_id IS NOT NULL THEN 'stream_reserved'
                        WHEN h.partition <> _partition THEN 'other_partition'
                        WHEN coalesce(e.version, 0) <> coalesce(h.version, 0) + 1 THEN 'version_conflict'
                        ELSE 'appended'
                   END::append_status AS status,
                   CASE WHEN r.transaction_id IS NOT NULL THEN r.transaction_id
                        WHEN h.partition <> _partition THEN h.partition::bigint
                        ELSE coalesce(h.version, 0)
                   END AS value,
                   e.n
              FROM unnest(_keys, _versions) WITH ORDINALITY AS e (key, version, n)
              LEFT JOIN LATERAL (
                SELECT v.version, v.partition
                  FROM stream_versions v
                 WHERE v.log_id = _log_id AND v.stream_key = short_key(e.key)
                 ORDER BY v.version DESC
                 LIMIT 1) h ON true
              LEFT JOIN LATERAL (
                SELECT s.*
                  FROM stream_reservations s
                 WHERE s.log_id = _log_id AND s.stream_key = short_key(e.key) AND s.version > coalesce(h.version, 0)
                 LIMIT 1) r ON true) d;
  ELSE
    SELECT ARRAY[c.status], ARRAY[c.value], CASE WHEN c.status = 'appended' THEN 1 ELSE 0 END
      INTO _statuses, _values, _accepted
      FROM check_replay_event(_log_id, _partition, _keys[1], _versions[1], _event_ids[1],
                              _payload_digests[1]) c;
  END IF;

  IF _accepted = 0 THEN
    -- The per-event results are valid only if the topic still uses this log.
    IF NOT EXISTS (SELECT FROM topic_definitions t
                    WHERE t.log_id = _log_id AND t.revision = coalesce(_revision, t.revision)) THEN
      RETURN ROW('stale_topic', NULL, NULL, 0, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)::append_events_result;
    END IF;
    RETURN ROW('appended', NULL, NULL, 0, NULL, NULL, NULL, _statuses, _values, NULL, NULL, NULL)::append_events_result;
  ELSIF _accepted = _count THEN
    _statuses := NULL;
    _values := NULL;
  ELSE
    SELECT array_agg(s.status = 'appended') INTO _keep FROM unnest(_statuses) AS s (status);
    _keys := keep_elements(_keys, _keep);
    _versions := keep_elements(_versions, _keep);
    _payloads := keep_elements(_payloads, _keep);
    _event_types := keep_elements(_event_types, _keep);
    _schema_versions := keep_elements(_schema_versions, _keep);
    _metadata := keep_elements(_metadata, _keep);
  END IF;

  _result := append(
    _log_id, _revision, _partition, _accepted, NULL, _idempotent => _event_ids IS NOT NULL,
    _require_isr => _require_isr, _min_insync => _min_insync, _producer_id => _producer_id, _producer_epoch => _producer_epoch,
    _first_sequence => _sequence, _last_sequence => _sequence, _payloads => _payloads, _keys => _keys,
    _event_types => _event_types, _schema_versions => _schema_versions, _aggregate_versions => _versions,
    _metadata => _metadata, _event_ids => _event_ids, _payload_digests => _payload_digests);
  IF _result.status <> 'appended' THEN
    -- The event is new, so a duplicate sequence is an error.
    _result.status := CASE _result.status WHEN 'duplicate' THEN 'original_unknown' ELSE _result.status END;
    RETURN ROW(_result.status, NULL, NULL, 0, NULL, _result.current_value, _result.expected_value,
               NULL, NULL, NULL, NULL, _result.reason)::append_events_result;
  END IF;

  INSERT INTO stream_versions (
    log_id, version, record_offset, base_offset, partition, byte_count, stream_key, event_key)
  SELECT _log_id, e.version, _result.base_offset + e.n - 1, _result.base_offset, _partition,
         record_size(e.key, e.payload, NULL, e.event_type, e.metadata, e.event_id),
         short_key(e.key), short_key(convert_to(e.event_id, 'UTF8'))
    FROM unnest(_keys, _versions, _payloads, _event_types, _metadata, _event_ids)
         WITH ORDINALITY AS e (key, version, payload, event_type, metadata, event_id, n)
      ON CONFLICT DO NOTHING;
  GET DIAGNOSTICS _inserted = ROW_COUNT;
  IF _inserted <> _accepted THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
      MESSAGE = 'the same event was appended to another partition at the same time',
      HINT = 'Run the transaction again.';
  END IF;
  RETURN ROW('appended', _result.base_offset, _result.last_offset, _accepted, _result.appended_at,
             NULL, NULL, _statuses, _values, _result.log_epoch, _result.is_above_watermark, NULL)::append_events_result;
END
$$;
