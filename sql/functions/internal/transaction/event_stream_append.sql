-- Appending to event streams, with a check of each stream's version.
--
-- Problem
--   An event may be appended only if it has the next version of its stream, so that one of two concurrent writers
--   fails. The log has no index by key. A key's hash also selects another partition once the topic has gained
--   partitions.
--
-- Design
--   stream_versions indexes the events by key and version. append_events() locks the partition, compares each event
--   with its stream's last version, appends the accepted events as one batch, and indexes them. On a topic with
--   aggregate_replay, check_replay_event() also compares the event ID and digest, and so recognizes a retry.
--
--   Equal content does not make two events the same, and after a restore a version can name another event than before.
--   Each event therefore has an append ID. A writer that chooses it can repeat its append, and one that names the ID of
--   the previous event learns whether its state is from this history of the stream (check_append_ids()).
--
--   Brokers call append_events() directly, with one event each of several streams. append_to_stream() and
--   append_batch_to_stream() implement the SQL functions. They validate the events (admit_events()), choose the partition
--   with stream_partition(), and append its outbox records first. append_event_run() then appends a run, which is a series
--   of consecutive events of one stream, and turns a rejection into an error.
--
-- Invariants
--   * A stream's versions are consecutive from 1. They are checked under the partition's lock, and the primary key of
--     stream_versions rejects a concurrent append in another partition.
--   * A stream stays in the partition of its first event (stream_partition() and the status other_partition).
--   * On a topic with aggregate_replay, an event ID is unique among a partition's retained events (check_replay_event()
--     and the index stream_versions_event_key).

-- append_events: appends events of several streams to one partition, checking each stream's version.
--
-- Arguments: _log_id, _revision, _partition, _require_isr, _min_insync  as append();
--            _keys      the streams, each at most once unless _is_run;
--            _versions  the new version of each stream; 0 or NULL is always a conflict;
--            _payloads, _event_types, _schema_versions, _metadata  the events;
--            _event_ids, _payload_digests, _producer_id, _producer_epoch, _sequence  only for a topic with
--              aggregate_replay, where a call takes one event or a run; else NULL. _sequence is that of the first event;
--            _timestamps  as append();
--            _append_ids, _follows  both or neither; as check_append_ids();
--            _is_run    the events have one key and consecutive versions, and no _append_ids.
-- Returns:   status  appended: see event_statuses; original_unknown: the producer has used the sequence for another
--              event; else as append();
--            base_offset, last_offset, appended_count, appended_at  describe the appended events, whose offsets are
--              consecutive;
--            current_value, expected_value, log_epoch, is_above_watermark, reason  as append(). For a duplicate
--              with _event_ids and _append_ids, expected_value is the append ID of the original;
--            event_statuses  NULL if all were appended; else per event:
--              appended;
--              duplicate         event_values is its offset;
--              version_conflict  event_values is the current version;
--              other_partition   event_values is the stream's partition;
--              version_taken     another event has this version;
--              history_lost      the stream lacks the event that this one follows; event_values is its version;
--              event_id_taken    another event has this event id;
--              original_removed  the event with this version is no longer retained;
--              stream_reserved   an open transaction (its ID is event_values) has appended to the stream.
-- Errors:    serialization_failure if the key was concurrently appended to another partition, after a change of the
--            partition count: retry; invalid_parameter_value if the array lengths differ, or log or partition is NULL.
-- Tables:    stream_reservations (read), stream_versions (read, written); as append().
--
-- A rejected event does not affect the others, except that it rejects its whole run. Only the first version of a run is
-- checked, so event_statuses may describe only that event. Versions are checked under the partition lock. Conflicts between
-- two partitions are caught by the primary key of stream_versions.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_events(
  _log_id bigint, _revision bigint, _partition int, _require_isr boolean,
  _min_insync int, _keys bytea[], _versions bigint[], _payloads bytea[], _event_types text[],
  _schema_versions bigint[], _metadata text[], _event_ids text[], _payload_digests text[],
  _producer_id text, _producer_epoch bigint, _sequence bigint, _timestamps bigint[] DEFAULT NULL,
  _append_ids bigint[] DEFAULT NULL, _follows bigint[] DEFAULT NULL, _is_run boolean DEFAULT false)
RETURNS pgcursus_internal.append_events_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_sort = off
AS $$
#print_strict_params off
DECLARE
  _count      int := cardinality(_keys);
  _accepted   int;
  _statuses   pgcursus_internal.append_status[];
  _values     bigint[];
  _keep       boolean[];
  _byte_count int;
  _result     pgcursus_internal.append_result;
  _inserted   int;
  _original   bigint;
BEGIN
  IF _count IS NULL OR _count < 1 OR cardinality(_payloads) IS DISTINCT FROM _count
     OR cardinality(_event_ids) <> _count OR (_event_ids IS NOT NULL AND _count <> 1 AND NOT _is_run) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('payload count %s does not match key count %s', cardinality(_payloads), _count);
  END IF;
  IF lock_partition(_log_id, _partition) IS NOT TRUE THEN
    IF _log_id IS NULL OR _partition IS NULL THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
        MESSAGE = 'log and partition must not be null';
    END IF;
    RETURN append_events_result_of('partition_locked');
  END IF;

  IF _event_ids IS NULL THEN
    -- The aggregates use the order of the subquery, which saves a sort for each.
    SELECT array_agg(d.status), array_agg(d.value),
           (count(*) FILTER (WHERE d.status = 'appended'))::int * CASE WHEN _is_run THEN _count ELSE 1 END
      INTO _statuses, _values, _accepted
      FROM (SELECT CASE WHEN r.transaction_id IS NOT NULL THEN 'stream_reserved'
                        WHEN h.partition <> _partition THEN 'other_partition'
                        WHEN coalesce(e.version, 0) <> coalesce(h.version, 0) + 1 THEN 'version_conflict'
                        ELSE 'appended'
                   END::append_status AS status,
                   CASE WHEN r.transaction_id IS NOT NULL THEN r.transaction_id
                        WHEN h.partition <> _partition THEN h.partition::bigint
                        ELSE coalesce(h.version, 0)
                   END AS value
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
                 LIMIT 1) r ON true
             WHERE e.n = 1 OR NOT _is_run
             ORDER BY e.n) d;
  ELSE
    SELECT array_agg(d.status), array_agg(d.value),
           CASE WHEN bool_and(d.status IN ('appended', 'duplicate')) THEN count(*) FILTER (WHERE d.status = 'appended') ELSE 0 END::int
      INTO _statuses, _values, _accepted
      FROM (SELECT CASE WHEN e.n > 1 AND c.status = 'version_conflict' THEN 'appended' ELSE c.status END AS status, c.value
              FROM unnest(_versions, _event_ids, _payload_digests) WITH ORDINALITY AS e (version, event_id, digest, n)
             CROSS JOIN LATERAL check_replay_event(_log_id, _partition, _keys[1], e.version, e.event_id, e.digest) c
             ORDER BY e.n) d;
  END IF;
  IF _append_ids IS NOT NULL THEN
    SELECT c.statuses, c.event_values, cardinality(array_positions(c.statuses, 'appended')), c.original_id
      INTO _statuses, _values, _accepted, _original
      FROM check_append_ids(_log_id, _keys, _versions, _append_ids, _follows, _statuses, _values, _event_ids IS NOT NULL) c;
  END IF;

  IF _accepted = 0 THEN
    -- The per-event results are valid only if the topic still uses this log.
    IF NOT EXISTS (SELECT FROM topic_definitions t
                    WHERE t.log_id = _log_id AND t.revision = coalesce(_revision, t.revision)) THEN
      RETURN append_events_result_of('stale_topic');
    END IF;
    RETURN append_events_result_of('appended', _event_statuses => _statuses, _event_values => _values,
                                   _expected_value => _original);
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
    _timestamps := keep_elements(_timestamps, _keep);
    _append_ids := keep_elements(_append_ids, _keep);
    _event_ids := keep_elements(_event_ids, _keep);
    _payload_digests := keep_elements(_payload_digests, _keep);
    _sequence := _sequence + (_count - _accepted);  -- the duplicates of a run precede its new events
  END IF;

  IF _accepted = 1 THEN  -- saves append() a query
    _byte_count := record_size(_keys[1], _payloads[1], NULL, _event_types[1], _metadata[1], _event_ids[1], _payload_digests[1], _producer_id);
  END IF;
  _result := append(
    _log_id, _revision, _partition, _accepted, _byte_count, _idempotent => _event_ids IS NOT NULL,
    _require_isr => _require_isr, _min_insync => _min_insync, _producer_id => _producer_id, _producer_epoch => _producer_epoch,
    _first_sequence => _sequence, _last_sequence => _sequence + (_accepted - 1), _payloads => _payloads, _keys => _keys,
    _event_types => _event_types, _schema_versions => _schema_versions, _aggregate_versions => _versions,
    _metadata => _metadata, _event_ids => _event_ids, _payload_digests => _payload_digests, _timestamps => _timestamps);
  IF _result.status <> 'appended' THEN
    -- The event is new, so a duplicate sequence is an error.
    _result.status := CASE _result.status WHEN 'duplicate' THEN 'original_unknown' ELSE _result.status END;
    RETURN append_events_result_of(_result.status, _current_value => _result.current_value,
                                   _expected_value => _result.expected_value, _reason => _result.reason);
  ELSIF _result.appended_count < _accepted THEN
    -- append() has skipped the start of a run because of its sequences. Only an error can undo the rest.
    PERFORM fail_append_stream(append_events_result_of('original_unknown'), _versions[1], topic_of_log(_log_id));
  END IF;

  -- In FROM, unnest() would copy each array to a tuplestore, which is slow to set up.
  INSERT INTO stream_versions (
    log_id, version, record_offset, base_offset, partition, byte_count, stream_key, event_key, append_id)
  SELECT _log_id, e.version, _result.base_offset + e.n - 1, _result.base_offset, _partition,
         record_size(e.key, e.payload, NULL, e.event_type, e.metadata, e.event_id),
         short_key(e.key), short_key(convert_to(e.event_id, 'UTF8')),
         coalesce(nullif(e.append_id, 0), (date_part('epoch', _result.appended_at) * 1000000)::bigint)
    FROM (SELECT unnest(_keys), unnest(_versions), unnest(_payloads), unnest(_event_types), unnest(_metadata),
                 unnest(_event_ids), unnest(_append_ids), generate_series(1, _accepted))
         AS e (key, version, payload, event_type, metadata, event_id, append_id, n)
      ON CONFLICT DO NOTHING;
  GET DIAGNOSTICS _inserted = ROW_COUNT;
  IF _inserted <> _accepted THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
      MESSAGE = 'the same event was appended to another partition at the same time',
      HINT = 'Run the transaction again.';
  END IF;
  RETURN append_events_result_of('appended', _base_offset => _result.base_offset, _last_offset => _result.last_offset,
                                 _appended_count => _accepted, _appended_at => _result.appended_at,
                                 _event_statuses => _statuses, _event_values => _values, _log_epoch => _result.log_epoch,
                                 _is_above_watermark => _result.is_above_watermark);
END
$$;

-- append_to_stream: implements append_stream() for a key and payload that are already bytea.
--
-- Arguments: _ticket  from caller_ticket(), or NULL to save its cost.
-- Returns:   as append_stream(). Without a ticket: NULL, with nothing written, unless open_topic() finds the topic.
-- Errors:    as append_stream().
-- Tables:    as append_stream().
CREATE OR REPLACE FUNCTION pgcursus_internal.append_to_stream(
  _ticket text, _topic_name text, _key bytea, _expected_version bigint, _event_type text, _payload bytea, _metadata text,
  _schema_version bigint, _event_id text, _producer_id text, _sequence bigint, _producer_epoch bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _topic     pgcursus_internal.topic_definitions;
  _partition int;
BEGIN
  LOCK TABLE schema_gate IN ACCESS SHARE MODE;  -- before any other table; see sql/lock.sql
  PERFORM FROM batch_storage_guard;
  _topic := CASE WHEN _ticket IS NOT NULL THEN stream_topic(writable_topic(verified_caller(_ticket), _topic_name, NULL))
                 WHEN NOT claims_to_be_broker() THEN open_topic(_topic_name, NULL) END;
  IF _topic.event_sourcing IS NOT TRUE THEN
    RETURN NULL;
  END IF;
  PERFORM admit_events(
    _topic, _key, _expected_version, _producer_id, _sequence, _producer_epoch, _count => 1,
    _are_valid => is_valid_event(_payload, _schema_version), _have_ids => is_valid_event_id(_event_id),
    _max_bytes => record_size(_key, _payload, NULL, _event_type, _metadata, _event_id, NULL, _producer_id));
  _partition := stream_partition(_topic, _key);
  PERFORM flush_outbox(_topic.log_id, _partition);
  RETURN append_event_run(
    _topic, _partition, _key, ARRAY[_expected_version], _event_types => array_of(nullif(_event_type, '')),
    _payloads => ARRAY[_payload], _metadata => array_of(nullif(_metadata, '')), _schema_versions => ARRAY[_schema_version],
    _event_ids => ARRAY[_event_id], _producer_id => _producer_id, _sequence => _sequence, _producer_epoch => _producer_epoch);
END
$$;

-- append_batch_to_stream: implements append_stream_batch() for a key and payloads that are already bytea.
--
-- Errors:    as append_stream_batch().
-- Tables:    as append_stream_batch().
--
-- The events are not stored in one row. A reader of a stream picks each event from its row's arrays, which PostgreSQL
-- decompresses anew every time, so reading a row would take quadratic time. The rows therefore have about _row_bytes,
-- and a larger event has a row of its own.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_batch_to_stream(
  _ticket text, _topic_name text, _key bytea, _expected_version bigint, _event_types text[], _payloads bytea[],
  _metadata text[], _schema_versions bigint[], _event_ids text[], _producer_id text, _sequence bigint, _producer_epoch bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _row_bytes   CONSTANT int := 4096;  -- decompressing this much costs less than the index lookup that finds the row
  _event_bytes CONSTANT int := 32;    -- an event's version, schema version and array overhead
  _count       CONSTANT int := coalesce(cardinality(_payloads), 0);
  _topic       pgcursus_internal.topic_definitions;
  _partition   int;
  _current     bigint;
  _run         pg_catalog.record;
BEGIN
  PERFORM FROM batch_storage_guard;
  _topic := stream_topic(writable_topic(verified_caller(_ticket), _topic_name, NULL));
  PERFORM check_batch(_topic, NULL, _payloads, ARRAY[
    cardinality(_event_types), cardinality(_metadata), cardinality(_schema_versions), cardinality(_event_ids)]);
  _schema_versions := coalesce(_schema_versions, array_fill(1::bigint, ARRAY[_count]));
  PERFORM admit_events(
            _topic, _key, _expected_version, _producer_id, _sequence, _producer_epoch, _count,
            _are_valid => bool_and(is_valid_event(e.payload, e.schema_version)), _have_ids => bool_and(is_valid_event_id(e.event_id)),
            _max_bytes => max(record_size(_key, e.payload, NULL, e.event_type, e.metadata, e.event_id, NULL, _producer_id)),
            _event_ids => _event_ids)
     FROM (SELECT unnest(_event_types), unnest(_payloads), unnest(_metadata), unnest(_schema_versions), unnest(_event_ids))
          AS e (event_type, payload, metadata, schema_version, event_id);
  IF NOT _topic.aggregate_replay THEN
    _sequence := NULL;
  END IF;
  _partition := stream_partition(_topic, _key);
  PERFORM flush_outbox(_topic.log_id, _partition);
  IF _count = 0 THEN
    _current := stream_version(_topic.log_id, _key);
    IF _expected_version <> _current + 1 THEN
      PERFORM fail_append_stream(append_events_result_of('version_conflict', _event_values => ARRAY[_current]),
                                 _expected_version, _topic.name);
    END IF;
    RETURN _current;
  END IF;

  FOR _run IN
    -- The aggregates use the order of the subquery, which saves a sort for each.
    SELECT array_agg(_expected_version + r.preceding) AS versions, _sequence + min(r.preceding) AS sequence,
           array_agg(r.payload) AS payloads, array_agg(r.schema_version) AS schema_versions, array_agg(r.event_id) AS event_ids,
           CASE WHEN count(r.event_type) > 0 THEN array_agg(r.event_type) END AS event_types,
           CASE WHEN count(r.metadata) > 0 THEN array_agg(r.metadata) END AS metadata
      FROM (SELECT e.n - 1 AS preceding, nullif(e.event_type, '') AS event_type, e.payload, nullif(e.metadata, '') AS metadata,
                   e.schema_version, e.event_id, s.bytes > _row_bytes AS is_large,
                   (sum(s.bytes) OVER (ORDER BY e.n ROWS UNBOUNDED PRECEDING) - s.bytes) / _row_bytes AS row_number
              FROM unnest(_event_types, _payloads, _metadata, _schema_versions, _event_ids)
                   WITH ORDINALITY AS e (event_type, payload, metadata, schema_version, event_id, n)
             CROSS JOIN LATERAL (
               SELECT record_size(_key, e.payload, NULL, e.event_type, e.metadata, e.event_id) + _event_bytes) AS s (bytes)
             ORDER BY row_number, is_large, e.n) r
     GROUP BY r.row_number, r.is_large
     ORDER BY r.row_number, r.is_large
  LOOP
    PERFORM append_event_run(
      _topic, _partition, _key, _run.versions, _event_types => _run.event_types, _payloads => _run.payloads,
      _metadata => _run.metadata, _schema_versions => _run.schema_versions, _event_ids => _run.event_ids,
      _producer_id => _producer_id, _sequence => _run.sequence, _producer_epoch => _producer_epoch);
  END LOOP;
  RETURN _expected_version + (_count - 1);
END
$$;

-- lock_stream_partitions: implements lock_streams() for keys that are already bytea.
--
-- Errors:    as lock_streams().
-- Tables:    as lock_streams().
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_stream_partitions(_ticket text, _topic_name text, _keys bytea[])
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _topic     pgcursus_internal.topic_definitions;
  _partition int;
BEGIN
  PERFORM FROM batch_storage_guard;
  _topic := stream_topic(writable_topic(verified_caller(_ticket), _topic_name, NULL));
  FOR _partition IN SELECT DISTINCT stream_partition(_topic, k.key) FROM unnest(_keys) AS k (key) WHERE k.key IS NOT NULL ORDER BY 1 LOOP
    PERFORM lock_partition(_topic.log_id, _partition);
  END LOOP;
END
$$;

-- stream_partition: the partition of an aggregate's stream. An existing stream stays in its partition.
--
-- Tables:    stream_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.stream_partition(_topic pgcursus_internal.topic_definitions, _key bytea)
RETURNS int
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _partition int;
BEGIN
  IF _topic.partition_count = 1 THEN
    RETURN 0;
  END IF;
  SELECT v.partition INTO _partition
    FROM stream_versions v
   WHERE v.log_id = _topic.log_id AND v.stream_key = short_key(_key)
   ORDER BY v.version DESC
   LIMIT 1;
  RETURN coalesce(
    _partition,
    CASE _topic.partitioner WHEN 'murmur2' THEN (murmur2(_key) % _topic.partition_count)::int
                            ELSE partition_of_key(_key, _topic.partition_count) END);
END
$$;

-- append_events_result_of (private): builds an append_events_result from named fields.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_events_result_of(
  _status pgcursus_internal.append_status, _base_offset bigint DEFAULT NULL, _last_offset bigint DEFAULT NULL,
  _appended_count int DEFAULT 0, _appended_at timestamptz DEFAULT NULL, _current_value bigint DEFAULT NULL,
  _expected_value bigint DEFAULT NULL, _event_statuses pgcursus_internal.append_status[] DEFAULT NULL,
  _event_values bigint[] DEFAULT NULL, _log_epoch int DEFAULT NULL, _is_above_watermark boolean DEFAULT NULL,
  _reason text DEFAULT NULL)
RETURNS pgcursus_internal.append_events_result
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ROW(_status, _base_offset, _last_offset, _appended_count, _appended_at, _current_value,
             _expected_value, _event_statuses, _event_values, _log_epoch, _is_above_watermark,
             _reason)::pgcursus_internal.append_events_result
$$;

-- check_replay_event (private): checks the version and identity of an event for a topic with aggregate_replay.
--
-- Arguments: _log_id, _partition, _key, _version;
--            _event_id, _payload_digest  the event's identity.
-- Returns:   status, value  as event_statuses and event_values of append_events(). An existing version is a duplicate
--            if event id and digest match. The event id must be unique among the partition's retained events.
-- Errors:    none.
-- Tables:    stream_versions (read, written), record_batches, partition_states (read).
--
-- An event id can be reused once retention has removed its event. This function then clears event_key in the old
-- stream_versions row, which frees the id in the unique index.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_replay_event(
  _log_id bigint, _partition int, _key bytea, _version bigint, _event_id text,
  _payload_digest text, OUT status pgcursus_internal.append_status, OUT value bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _current  bigint;
  _earliest bigint;
  _stored   record;
BEGIN
  SELECT v.version INTO _current
    FROM stream_versions v
   WHERE v.log_id = _log_id AND v.stream_key = short_key(_key)
   ORDER BY v.version DESC
   LIMIT 1;
  _current := coalesce(_current, 0);
  SELECT p.earliest_offset INTO _earliest
    FROM partition_states p
   WHERE p.log_id = _log_id AND p.partition = _partition;

  IF _version BETWEEN 1 AND _current THEN
    SELECT v.record_offset, b.event_ids[record_index(b.offset_deltas, v.record_offset - b.base_offset)] AS event_id,
           b.payload_digests[record_index(b.offset_deltas, v.record_offset - b.base_offset)] AS payload_digest
      INTO _stored
      FROM stream_versions v
      JOIN record_batches b
        ON b.log_id = v.log_id AND b.partition = v.partition AND b.base_offset = v.base_offset
     WHERE v.log_id = _log_id AND v.stream_key = short_key(_key) AND v.version = _version
       AND v.record_offset >= _earliest;
    IF NOT FOUND THEN
      status := 'original_removed';
    ELSIF _stored.event_id = _event_id AND _stored.payload_digest = _payload_digest THEN
      status := 'duplicate';
      value := _stored.record_offset;
    ELSE
      status := 'version_taken';
    END IF;
    RETURN;
  END IF;

  SELECT v.version, v.stream_key, v.record_offset >= _earliest AND b.base_offset IS NOT NULL AS is_retained
    INTO _stored
    FROM stream_versions v
    LEFT JOIN record_batches b
      ON b.log_id = v.log_id AND b.partition = v.partition AND b.base_offset = v.base_offset
   WHERE v.log_id = _log_id AND v.partition = _partition
     AND v.event_key = short_key(convert_to(_event_id, 'UTF8'));
  IF _stored.is_retained THEN
    status := 'event_id_taken';
    RETURN;
  ELSIF _stored.version IS NOT NULL THEN
    UPDATE stream_versions v
       SET event_key = NULL
     WHERE v.log_id = _log_id AND v.stream_key = _stored.stream_key AND v.version = _stored.version;
  END IF;

  value := _current;
  status := CASE WHEN _version = _current + 1 THEN 'appended' ELSE 'version_conflict' END::append_status;
END
$$;

-- check_append_ids (private): revises the results of the version checks for writers that know append IDs.
--
-- Arguments: _log_id, _keys, _versions; _statuses, _values  as event_statuses and event_values of append_events();
--            _append_ids  per event, its append ID; 0: the writer has chosen none;
--            _follows     per event, the append ID of the previous one; 0: any, if that version exists; -1: no check;
--            _is_replay   the event ID identifies an event, and not the append ID.
-- Returns:   statuses, event_values; original_id  the append ID of the stored event with the version of the first.
-- Tables:    stream_versions (read).
--
-- version_taken proves that the writer's event is not stored. If retention has removed the event with that version,
-- the status remains version_conflict, which proves nothing.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_append_ids(
  _log_id bigint, _keys bytea[], _versions bigint[], _append_ids bigint[], _follows bigint[],
  _statuses pgcursus_internal.append_status[], _values bigint[], _is_replay boolean,
  OUT statuses pgcursus_internal.append_status[], OUT event_values bigint[], OUT original_id bigint)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _previous bigint;
  _current  bigint;
  _stored   record;
BEGIN
  statuses := _statuses;
  event_values := _values;
  FOR _i IN 1 .. cardinality(_keys) LOOP
    CONTINUE WHEN _statuses[_i] = 'other_partition';
    _previous := CASE WHEN _follows[_i] >= 0 THEN stream_append_id(_log_id, _keys[_i], _versions[_i] - 1) END;
    CONTINUE WHEN _statuses[_i] = 'appended' AND (_follows[_i] <= 0 OR _follows[_i] = _previous);
    _current := stream_version(_log_id, _keys[_i]);
    SELECT v.append_id, v.record_offset INTO _stored
      FROM stream_versions v
     WHERE v.log_id = _log_id AND v.stream_key = short_key(_keys[_i]) AND v.version = _versions[_i];
    original_id := coalesce(original_id, _stored.append_id);
    IF _follows[_i] >= 0 AND (_versions[_i] - 1 > _current OR _follows[_i] NOT IN (0, _previous)) THEN
      statuses[_i] := 'history_lost';
      event_values[_i] := _current;
    ELSIF _is_replay OR _append_ids[_i] = 0 OR _stored.append_id IS NULL THEN
      CONTINUE;
    ELSIF _stored.append_id = _append_ids[_i] THEN
      statuses[_i] := 'duplicate';
      event_values[_i] := _stored.record_offset;
    ELSE
      statuses[_i] := 'version_taken';
      event_values[_i] := _current;
    END IF;
  END LOOP;
END
$$;

-- admit_events (private): validates the arguments of append_stream() or append_stream_batch().
--
-- Arguments: _count  the number of events; _are_valid, _have_ids  is_valid_event() and is_valid_event_id() for all of them;
--            _max_bytes  their greatest record_size() without a digest; _event_ids  needed for several events;
--            the others  as append_batch_to_stream().
-- Errors:    invalid_parameter_value; unique_violation if an event ID is repeated; as admit_record().
-- Tables:    as admit_record().
CREATE OR REPLACE FUNCTION pgcursus_internal.admit_events(
  _topic pgcursus_internal.topic_definitions, _key bytea, _expected_version bigint, _producer_id text, _sequence bigint,
  _producer_epoch bigint, _count int, _are_valid boolean, _have_ids boolean, _max_bytes int, _event_ids text[] DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _max_first    CONSTANT bigint := 9223372036854775807 - greatest(_count - 1, 0);  -- of versions or sequences that fit a bigint
  _digest_bytes CONSTANT int := CASE WHEN _topic.aggregate_replay THEN 64 ELSE 0 END;
BEGIN
  IF coalesce(octet_length(_key), 0) NOT BETWEEN 1 AND 65535 OR _expected_version IS NULL OR NOT _are_valid THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'key, expected_version and payload must be given, and schema_version must be 0 to 4294967295',
      HINT = 'The key must have 1 to 65535 bytes, and the payload must not be empty.';
  ELSIF _expected_version > _max_first OR (_topic.aggregate_replay AND _sequence > _max_first) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('expected_version and sequence must not exceed %s for %s events', _max_first, _count);
  END IF;
  _max_bytes := admit_record(_topic.name, _topic.max_batch_bytes, _max_bytes + _digest_bytes, NULL, _min_in_sync => _topic.min_in_sync_replicas);
  IF NOT _topic.aggregate_replay THEN
    RETURN;
  ELSIF NOT _have_ids OR coalesce(_producer_id, '') = '' OR coalesce(_sequence, 0) < 1 OR coalesce(_producer_epoch, -1) < 0 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('topic "%s" requires event_id, producer_id, a sequence of 1 or more and a'
                       ' producer_epoch of 0 or more', _topic.name);
  ELSIF _count > 1 THEN
    IF (SELECT count(DISTINCT i.id COLLATE "C") FROM unnest(_event_ids) AS i (id)) < _count THEN
      RAISE EXCEPTION USING ERRCODE = 'unique_violation', MESSAGE = 'event_ids contains an event ID more than once';
    END IF;
  END IF;
END
$$;

-- is_valid_event (private): whether an event has a payload and a schema version that CRS2 can return.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_valid_event(_payload bytea, _schema_version bigint)
RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN (octet_length(_payload) > 0 AND _schema_version BETWEEN 0 AND 4294967295) IS TRUE;

-- is_valid_event_id (private): whether an event has the ID that a topic with aggregate_replay requires.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_valid_event_id(_event_id text)
RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN (octet_length(_event_id) BETWEEN 1 AND 65535) IS TRUE;

-- append_event_run (private): appends consecutive events of one stream as one row, or raises an error.
--
-- Arguments: _topic, _partition, _key; the rest  as append_events(). The event IDs and the producer are ignored unless the
--            topic has aggregate_replay.
-- Returns:   the offset of the first event. For a duplicate, that is the offset of the original.
-- Errors:    as append_stream().
-- Tables:    as append_events().
CREATE OR REPLACE FUNCTION pgcursus_internal.append_event_run(
  _topic pgcursus_internal.topic_definitions, _partition int, _key bytea, _versions bigint[], _event_types text[],
  _payloads bytea[], _metadata text[], _schema_versions bigint[], _event_ids text[], _producer_id text, _sequence bigint,
  _producer_epoch bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _digests text[];
  _result  append_events_result;
BEGIN
  IF _topic.aggregate_replay THEN
    _digests := ARRAY(SELECT encode(sha256(unnest(_payloads)), 'hex'));
  END IF;
  _result := append_events(
    _topic.log_id, _topic.revision, _partition, _require_isr => false, _min_insync => 1, _is_run => true,
    _keys => array_fill(_key, ARRAY[cardinality(_versions)]), _versions => _versions, _payloads => _payloads,
    _event_types => _event_types, _schema_versions => _schema_versions, _metadata => _metadata, _payload_digests => _digests,
    _event_ids => CASE WHEN _topic.aggregate_replay THEN _event_ids END,
    _producer_id => CASE WHEN _topic.aggregate_replay THEN _producer_id END,
    _producer_epoch => CASE WHEN _topic.aggregate_replay THEN _producer_epoch END,
    _sequence => CASE WHEN _topic.aggregate_replay THEN _sequence END);
  IF _result.status = 'appended' AND _result.event_statuses IS NULL THEN
    RETURN _result.base_offset;
  ELSIF _result.event_statuses <@ '{duplicate,appended}' THEN
    PERFORM force_synchronous_commit();
    RETURN _result.event_values[1];
  ELSIF _result.status = 'storage_limit' THEN
    PERFORM check_storage_limit();
  END IF;
  PERFORM fail_append_stream(_result, _versions[1], _topic.name);
END
$$;

-- fail_append_stream (private): raises the append_stream() error for a rejected result of append_events().
--
-- Arguments: _result; _first_version  of the run, whose first rejected event is reported; _topic.
-- Errors:    as append_stream().
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_append_stream(
  _result pgcursus_internal.append_events_result, _first_version bigint, _topic text)
RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _n                CONSTANT int := (SELECT coalesce(min(s.n), 1)::int
                                       FROM unnest(_result.event_statuses) WITH ORDINALITY AS s (status, n)
                                      WHERE s.status NOT IN ('appended', 'duplicate'));
  _expected_version CONSTANT bigint := _first_version + (_n - 1);
BEGIN
  CASE coalesce(_result.event_statuses[_n], _result.status)
    WHEN 'version_conflict' THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
        MESSAGE = format('version_conflict: the stream is at version %s, so version %s cannot be appended',
                         _result.event_values[1], _expected_version),
        DETAIL = jsonb_build_object('current', _result.event_values[1],
                                    'expected', _expected_version)::text,
        HINT = 'Read the stream again and retry with the next version.';
    WHEN 'version_taken' THEN
      RAISE EXCEPTION USING ERRCODE = 'unique_violation',
        MESSAGE = format('a different event with version %s already exists', _expected_version);
    WHEN 'event_id_taken' THEN
      RAISE EXCEPTION USING ERRCODE = 'unique_violation',
        MESSAGE = 'a different event with this event ID already exists in the partition';
    WHEN 'original_removed' THEN
      RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
        MESSAGE = format('cannot check for a duplicate: the event with version %s has been removed', _expected_version);
    WHEN 'stream_reserved' THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
        MESSAGE = 'an open transaction has appended to the stream',
        HINT = 'Retry after that transaction has ended.';
    WHEN 'stale_epoch' THEN
      RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
        MESSAGE = format('producer fenced: the current epoch is %s', _result.current_value);
    WHEN 'sequence_gap', 'wrong_first_sequence' THEN
      RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
        MESSAGE = format('out-of-order sequence number: expected %s, got %s', _result.expected_value,
                         _result.current_value);
    WHEN 'original_unknown' THEN
      RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
        MESSAGE = 'the sequence number was already used for a different event';
    ELSE
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
        MESSAGE = format('topic "%s" was altered or appended to concurrently', _topic),
        HINT = 'Retry the transaction.';
  END CASE;
END
$$;
