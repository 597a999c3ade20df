-- Reading event streams, and saving and reading their snapshots.
--
-- Problem
--   An application rebuilds an aggregate from its snapshot and the later events. Those events may be scattered among
--   the events of other streams, or may be adjacent in the log, where one index lookup per event is needlessly slow.
--
-- Design
--   read_stream_page() determines a page from the sizes in stream_versions, and reads it in parts of 512 events. For
--   each part, find_stream_events() chooses a range scan of the log or a lookup per event (stream_events()).
--   read_stream_as() implements read_stream(), and raises an error if retention has removed a requested event.
--   store_snapshot() keeps one snapshot per stream in stream_snapshots, for brokers and for save_snapshot().
--
-- Invariants
--   * The readers are STABLE, so the version, the stream's snapshot and the events come from one database snapshot.
--   * Events of open transactions are never returned, because they enter stream_versions only at the commit.
--   * store_snapshot() never stores a version beyond the stream's, and never replaces a later snapshot.
--   * A function that brokers call with a log ID first calls check_current_log(), so a stream of a truncated or deleted
--     topic is not mistaken for a current one.

-- read_stream_page: reads a page of a stream's events, optionally starting from its snapshot.
--
-- Arguments: _log_id, _key; _from_version  at least 1; _to_version  NULL: the current version;
--            _use_snapshot  start with the snapshot if its version is at least _from_version;
--            _max_events, _max_bytes  the page size. An event counts as its payload, key, type and metadata plus
--              _event_overhead;
--            _follows  as check_stream_history(), for the event before _from_version. A snapshot makes it irrelevant;
--            _anchor_version  see anchor_id. NULL: the last requested version.
-- Returns:   one row per 512 events, at least one. Every row has:
--            head_version, partition  0 and NULL for an unknown key;
--            snapshot_version, snapshot_payload  NULL if no snapshot is used; the payload is in the first row only;
--            first_version, last_version  the page's range, after the snapshot. It is empty if no event is left or the
--              next one exceeds _max_bytes;
--            next_bytes, next_offset  the size and offset of that oversized event;
--            event_count  the number of retained events in this row;
--            versions, offsets  per event, or only the first if they are consecutive;
--            payloads, ...  one element per event; NULL if no event has a value;
--            append_id  with _follows, that of the event last_version;
--            anchor_id  the append ID of the event _anchor_version. Pages with the same one are from the same history.
-- Errors:    PC001 stale_log; as check_stream_history().
-- Tables:    stream_versions, stream_snapshots, record_batches, partition_states (read).
--
-- STABLE, so it uses one database snapshot. Events of open transactions are not in stream_versions yet. Rows are kept
-- small because one with 10,000 events takes nearly twice as long, mostly for allocating memory.
CREATE OR REPLACE FUNCTION pgcursus_internal.read_stream_page(
  _log_id bigint, _key bytea, _from_version bigint, _to_version bigint, _use_snapshot boolean,
  _max_events bigint, _max_bytes bigint, _event_overhead int, _follows bigint DEFAULT NULL,
  _anchor_version bigint DEFAULT NULL)
RETURNS TABLE (
  head_version bigint, partition int, snapshot_version bigint, snapshot_payload bytea,
  first_version bigint, last_version bigint, next_bytes bigint, next_offset bigint,
  event_count int, versions bigint[],
  offsets bigint[], payloads bytea[], producer_ids text[], producer_epochs bigint[],
  sequences bigint[], event_types text[], schema_versions bigint[], metadata text[],
  event_ids text[], payload_digests text[], timestamps bigint[], append_id bigint, anchor_id bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_sort = off
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _short      pg_catalog.bytea := short_key(_key);
  _earliest   bigint;
  _bytes      bigint;
  _first      bigint;
  _last       bigint;
  _events     pgcursus_internal.stream_events;
BEGIN
  PERFORM check_current_log(_log_id);
  SELECT v.version, v.partition, v.append_id, p.earliest_offset
    INTO head_version, partition, anchor_id, _earliest
    FROM stream_versions v
    JOIN partition_states p ON p.log_id = v.log_id AND p.partition = v.partition
   WHERE v.log_id = _log_id AND v.stream_key = _short
   ORDER BY v.version DESC
   LIMIT 1;
  head_version := coalesce(head_version, 0);
  IF coalesce(_anchor_version, _to_version) <> head_version THEN
    anchor_id := stream_append_id(_log_id, _key, coalesce(_anchor_version, _to_version));
  END IF;
  first_version := _from_version;
  IF _use_snapshot THEN
    SELECT s.version, s.payload, s.version + 1
      INTO snapshot_version, snapshot_payload, first_version
      FROM stream_snapshots s
     WHERE s.log_id = _log_id AND s.stream_key = _short AND s.version >= _from_version;
    first_version := coalesce(first_version, _from_version);
  END IF;
  IF _follows IS NOT NULL AND snapshot_version IS NULL THEN
    PERFORM check_stream_history(_log_id, _key, _from_version - 1, _follows, head_version);
  END IF;
  -- Clamp before adding: the requested version may be the maximum bigint.
  _first := least(first_version, head_version);
  _to_version := least(coalesce(_to_version, head_version), head_version, _first + _max_events - 1,
                       _first + _max_bytes / _event_overhead);
  last_version := first_version - 1;

  IF _to_version >= first_version THEN
    SELECT sum(v.byte_count + _event_overhead) INTO _bytes
      FROM stream_versions v
     WHERE v.log_id = _log_id AND v.stream_key = _short
       AND v.version BETWEEN first_version AND _to_version;
    IF _bytes > _max_bytes THEN
      SELECT max(t.version) FILTER (WHERE t.total <= _max_bytes),
             min(t.total), min(t.record_offset)
        INTO _to_version, _bytes, next_offset
        FROM (SELECT v.version, v.record_offset,
                     sum(v.byte_count + _event_overhead) OVER (ORDER BY v.version) AS total
                FROM stream_versions v
               WHERE v.log_id = _log_id AND v.stream_key = _short
                 AND v.version BETWEEN first_version AND _to_version) t;
    END IF;
    IF _to_version IS NULL THEN
      next_bytes := _bytes;
    ELSE
      next_offset := NULL;
      last_version := _to_version;
    END IF;
  END IF;

  IF _follows IS NOT NULL THEN
    append_id := stream_append_id(_log_id, _key, last_version);
  END IF;
  _first := first_version;
  LOOP
    _last := least(last_version - 511, _first) + 511;
    IF _first <= _last THEN
      _events := find_stream_events(_log_id, partition, _short, _first, _last, _earliest);
    END IF;
    _events.event_count := coalesce(_events.event_count, 0);
    RETURN QUERY SELECT head_version, partition, snapshot_version, snapshot_payload, first_version,
                        last_version, next_bytes, next_offset, _events.*, append_id, anchor_id;
    snapshot_payload := NULL;
    _first := _last + 1;
    EXIT WHEN _first > last_version;
  END LOOP;
END
$$;

-- stream_events: reads a range of a stream's events, with one index lookup each.
--
-- Arguments: _log_id, _partition; _stream_key  from short_key(); _first_version, _last_version;
--            _earliest_offset  the log start offset.
-- Returns:   the retained events; the arrays are NULL if there are none.
-- Errors:    none.
-- Tables:    stream_versions, record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.stream_events(
  _log_id bigint, _partition int, _stream_key bytea, _first_version bigint, _last_version bigint,
  _earliest_offset bigint)
RETURNS pgcursus_internal.stream_events
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _events stream_events;
BEGIN
  SELECT count(*)::int, array_agg(e.version), array_agg(e.record_offset), array_agg(e.payload),
         array_agg(e.producer_id), array_agg(e.producer_epoch), array_agg(e.sequence),
         array_agg(e.event_type), array_agg(e.schema_version), array_agg(e.metadata),
         array_agg(e.event_id), array_agg(e.payload_digest), array_agg(e.unix_ms)
    INTO _events
    FROM (SELECT *
            FROM stream_event_rows r
           WHERE r.log_id = _log_id AND r.stream_key = _stream_key AND r.partition = _partition
             AND r.version BETWEEN _first_version AND _last_version
             AND r.record_offset >= _earliest_offset
           ORDER BY r.version) e;
  RETURN _events;
END
$$;

-- read_stream_as: implements read_stream() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.read_stream_as(_ticket text, topic text, key bytea, from_version bigint)
RETURNS SETOF pgcursus.stream_event
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_sort = off
AS $$
#variable_conflict use_column
DECLARE
  _log_id bigint := (stream_topic(readable_topic(verified_caller(_ticket), 'fetch', read_stream_as.topic, NULL))).log_id;
  _count  bigint;
  _head   bigint;
BEGIN
  RETURN QUERY
  SELECT r.version, r.event_type,
         CASE WHEN r.schema_version <= 2147483647 THEN r.schema_version::int END, r.payload,
         r.metadata, r.appended_at, r.partition, r.record_offset, r.event_id
    FROM stream_event_rows r
    JOIN partition_states p ON p.log_id = r.log_id AND p.partition = r.partition
   WHERE r.log_id = _log_id AND r.stream_key = short_key(read_stream_as.key)
     AND r.version >= read_stream_as.from_version AND r.record_offset >= p.earliest_offset
   ORDER BY r.version;

  GET DIAGNOSTICS _count = ROW_COUNT;
  _head := stream_version(_log_id, read_stream_as.key);
  IF _count <= _head - greatest(read_stream_as.from_version, 1) AND read_stream_as.from_version IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('versions %s to %s of stream "%s" in topic "%s" have been removed',
                       greatest(read_stream_as.from_version, 1), _head - _count, encode(read_stream_as.key, 'escape'),
                       read_stream_as.topic),
      HINT = format('Start from a snapshot, and read from version %s or later.', _head - _count + 1);
  END IF;
END
$$;

-- stream_topic: returns the topic of an SQL function for event streams, if it has them.
--
-- Errors:    object_not_in_prerequisite_state.
CREATE OR REPLACE FUNCTION pgcursus_internal.stream_topic(_topic pgcursus_internal.topic_definitions)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF NOT _topic.event_sourcing THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('topic "%s" does not have event_sourcing enabled', _topic.name);
  END IF;
  RETURN _topic;
END
$$;

-- stream_version: the version of a stream, the number of its last event.
--
-- Arguments: _log_id, _key.
-- Returns:   the version; 0 for an unknown key.
-- Errors:    PC001 stale_log.
-- Tables:    stream_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.stream_version(_log_id bigint, _key bytea)
RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM check_current_log(_log_id);
  RETURN coalesce((SELECT v.version
                     FROM stream_versions v
                    WHERE v.log_id = _log_id AND v.stream_key = short_key(_key)
                    ORDER BY v.version DESC
                    LIMIT 1), 0);
END
$$;

-- stream_append_id: the append ID of an event; NULL if the stream does not have that version, or no longer.
--
-- Tables:    stream_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.stream_append_id(_log_id bigint, _key bytea, _version bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT v.append_id
            FROM stream_versions v
           WHERE v.log_id = _log_id AND v.stream_key = short_key(_key) AND v.version = _version);
END
$$;

-- save_snapshot_as: implements save_snapshot() for the role that _ticket proves; see verified_caller().
--
-- The lock on the topic keeps its log from being removed before the commit, which would leave the snapshot behind.
CREATE OR REPLACE FUNCTION pgcursus_internal.save_snapshot_as(
  _ticket text, _topic_name text, _key bytea, _version bigint, _payload bytea)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _max_bytes CONSTANT int := 66060288;  -- FRAME_SAFE_PAYLOAD, because CRS2 returns a snapshot in one frame
  _topic     CONSTANT pgcursus_internal.topic_definitions := stream_topic(writable_topic(verified_caller(_ticket), _topic_name, NULL));
  _detail    pg_catalog.text;
BEGIN
  IF (_key <> '' AND _version >= 0 AND _payload <> '') IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'key and payload must not be null or empty, and version must be 0 or more';
  ELSIF octet_length(_payload) >= _max_bytes / 6 THEN
    IF octet_length(_payload) > _max_bytes OR json_string_bytes(_payload) > _max_bytes THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
        MESSAGE = format('snapshot of %s bytes is too large: the maximum is %s bytes as a JSON string',
                         octet_length(_payload), _max_bytes);
    END IF;
  END IF;
  PERFORM FROM topic_definitions t WHERE t.log_id = _topic.log_id FOR KEY SHARE;
  BEGIN
    PERFORM store_snapshot(_topic.log_id, _key, _version, _payload);
  EXCEPTION WHEN SQLSTATE 'PC001' THEN
    GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
    CASE SQLERRM
      WHEN 'snapshot_version_exceeds_stream' THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
          MESSAGE = format('snapshot version %s exceeds the version of the stream (%s)', _version, _detail::jsonb ->> 'current');
      WHEN 'snapshot_outdated' THEN
        RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', MESSAGE = _detail::jsonb ->> 'reason';
      WHEN 'stale_log' THEN
        RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
          MESSAGE = format('topic "%s" was truncated or deleted concurrently', _topic.name), HINT = 'Retry the transaction.';
    END CASE;
  END;
END
$$;

-- read_snapshot_as: implements read_snapshot() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.read_snapshot_as(_ticket text, _topic_name text, _key bytea)
RETURNS TABLE (version bigint, payload bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _log_id CONSTANT bigint := (stream_topic(readable_topic(verified_caller(_ticket), 'fetch', _topic_name, NULL))).log_id;
BEGIN
  RETURN QUERY SELECT s.version, s.payload FROM stream_snapshot(_log_id, _key) s;
END
$$;

-- store_snapshot: saves a stream's snapshot, replacing the previous one.
--
-- Arguments: _log_id, _key, _payload; _version  the last event that the snapshot covers;
--            _follows  as check_stream_history(), for that event.
-- Returns:   the stream's partition; NULL for an unknown key (_version is then 0).
-- Errors:    PC001 stale_log; snapshot_version_exceeds_stream {version, current};
--            snapshot_outdated {reason} when a later snapshot is stored; as check_stream_history().
-- Tables:    stream_versions (read), stream_snapshots (written).
--
-- One statement compares and replaces the row, so the later version wins between concurrent callers.
CREATE OR REPLACE FUNCTION pgcursus_internal.store_snapshot(
  _log_id bigint, _key bytea, _version bigint, _payload bytea, _follows bigint DEFAULT NULL)
RETURNS int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _current   bigint;
  _partition int;
  _stored    bigint;
BEGIN
  PERFORM check_current_log(_log_id);
  SELECT v.version, v.partition INTO _current, _partition
    FROM stream_versions v
   WHERE v.log_id = _log_id AND v.stream_key = short_key(_key)
   ORDER BY v.version DESC
   LIMIT 1
     FOR KEY SHARE;  -- or the snapshot could outlive an erasure of the stream
  _current := coalesce(_current, 0);
  PERFORM check_stream_history(_log_id, _key, _version, _follows, _current);
  IF _version > _current THEN
    PERFORM raise_error('snapshot_version_exceeds_stream',
                   jsonb_build_object('version', _version, 'current', _current));
  END IF;

  PERFORM check_storage_limit();
  INSERT INTO stream_snapshots AS s (log_id, stream_key, version, payload)
  VALUES (_log_id, short_key(_key), _version, _payload)
      ON CONFLICT (log_id, stream_key) DO UPDATE
     SET version = excluded.version, payload = excluded.payload, saved_at = clock_timestamp()
   WHERE s.version <= excluded.version;
  IF NOT FOUND THEN
    SELECT s.version INTO _stored
      FROM stream_snapshots s
     WHERE s.log_id = _log_id AND s.stream_key = short_key(_key);
    PERFORM raise_error('snapshot_outdated', jsonb_build_object('reason', format(
              'snapshot version regression: %s is stored, got %s', _stored, _version)));
  END IF;
  RETURN _partition;
END
$$;

-- stream_snapshot: the snapshot of a stream.
--
-- Arguments: _log_id, _key.
-- Returns:   version and payload; no row when there is none.
-- Errors:    PC001 stale_log.
-- Tables:    stream_snapshots (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.stream_snapshot(_log_id bigint, _key bytea)
RETURNS TABLE (version bigint, payload bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#variable_conflict use_column
BEGIN
  PERFORM check_current_log(_log_id);
  RETURN QUERY
  SELECT s.version, s.payload
    FROM stream_snapshots s
   WHERE s.log_id = _log_id AND s.stream_key = short_key(_key);
END
$$;

-- check_current_log: raises an error if a log no longer belongs to a topic.
--
-- Arguments: _log_id.
-- Returns:   nothing.
-- Errors:    PC001 stale_log: the broker reloads the topic's definition and retries.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_current_log(_log_id bigint)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = _log_id) THEN
    PERFORM raise_error('stale_log', jsonb_build_object('log', _log_id));
  END IF;
END
$$;

-- json_string_bytes (private): the length of a value as text_append_json_string() in the broker writes it.
--
-- For a value that is not text, it is the upper bound of six bytes for each. Unlike to_json(), the broker escapes DEL.
CREATE OR REPLACE FUNCTION pgcursus_internal.json_string_bytes(_value bytea)
RETURNS bigint
LANGUAGE sql STABLE
AS $$
  SELECT coalesce(octet_length(convert_to(to_json(replace(pgcursus.text_of(_value), chr(127), chr(1)))::text, 'UTF8')),
                  6 * octet_length(_value)::bigint + 2)
$$;

-- check_stream_history (private): raises an error unless the stream has the last event of a client's state.
--
-- Arguments: _log_id, _key, _version  the event; _follows  its append ID; 0: any; NULL: no check;
--            _current  the stream's version.
-- Errors:    history_changed {version}, also if retention has removed the event, which then cannot be compared.
-- Tables:    stream_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_stream_history(
  _log_id bigint, _key bytea, _version bigint, _follows bigint, _current bigint)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF (_follows = 0 AND _version > _current)
     OR (_follows > 0 AND _follows IS DISTINCT FROM stream_append_id(_log_id, _key, _version)) THEN
    PERFORM raise_error('history_changed', jsonb_build_object('version', _version));
  END IF;
END
$$;

-- find_stream_events (private): reads a range of a stream's events, choosing the access path by their density in the log.
--
-- Arguments: as stream_events(). The index may lack versions that have been removed.
-- Returns:   as stream_events(), but consecutive versions or offsets are reduced to the first (expand_run()).
-- Errors:    none.
-- Tables:    stream_versions, record_batches (read).
--
-- If the range has as many events as offsets and as rows, each event is a row of its own. The version index then need not
-- be read, which halves the work.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_stream_events(
  _log_id bigint, _partition int, _stream_key bytea, _first_version bigint, _last_version bigint,
  _earliest_offset bigint)
RETURNS pgcursus_internal.stream_events
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _count  bigint := _last_version - _first_version + 1;
  _first  record;
  _last   record;
  _events stream_events;
BEGIN
  SELECT v.base_offset, v.record_offset INTO _first
    FROM stream_versions v
   WHERE v.log_id = _log_id AND v.stream_key = _stream_key AND v.version = _first_version;
  SELECT v.base_offset, v.record_offset INTO _last
    FROM stream_versions v
   WHERE v.log_id = _log_id AND v.stream_key = _stream_key AND v.version = _last_version;

  IF _last.record_offset - _first.record_offset + 1 = _count
     AND _first.record_offset = _first.base_offset AND _last.record_offset = _last.base_offset
     AND _first.record_offset >= _earliest_offset THEN
    SELECT count(*)::int, NULL::bigint[], ARRAY[_first.record_offset], array_agg(e.payloads[1]),
           array_agg(e.producer_id) FILTER (WHERE e.producer_id IS NOT NULL),
           array_agg(e.producer_epoch) FILTER (WHERE e.producer_id IS NOT NULL),
           array_agg(e.first_sequence) FILTER (WHERE e.producer_id IS NOT NULL),
           array_agg(e.event_types[1]), array_agg(e.schema_versions[1]), array_agg(e.metadata[1]),
           array_agg(e.event_ids[1]) FILTER (WHERE e.producer_id IS NOT NULL),
           array_agg(e.payload_digests[1]) FILTER (WHERE e.producer_id IS NOT NULL),
           array_agg(record_time(nullif(e.timestamps[1], -1), e.appended_at))
      INTO _events
      FROM (SELECT b.producer_id, b.producer_epoch, b.first_sequence, b.payloads, b.event_types,
                   b.schema_versions, b.metadata, b.event_ids, b.payload_digests, b.timestamps, b.appended_at
              FROM record_batches b
             WHERE b.log_id = _log_id AND b.partition = _partition
               AND b.base_offset BETWEEN _first.record_offset AND _last.record_offset
             ORDER BY b.base_offset) e;
  END IF;
  -- Other streams are interleaved, events share a row, an event is missing, or only some events have a producer.
  IF _events.event_count IS DISTINCT FROM _count OR cardinality(_events.producer_ids) <> _count THEN
    _events := stream_events(_log_id, _partition, _stream_key, _first_version, _last_version, _earliest_offset);
  END IF;
  IF _events.event_count = _count THEN
    _events.versions := ARRAY[_first_version];
  END IF;
  RETURN _events;
END
$$;
