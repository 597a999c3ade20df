-- check_replay_event: checks the version and identity of an event for a topic with aggregate_replay.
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
    SELECT v.record_offset, b.event_ids[v.record_offset - b.base_offset + 1] AS event_id,
           b.payload_digests[v.record_offset - b.base_offset + 1] AS payload_digest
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
