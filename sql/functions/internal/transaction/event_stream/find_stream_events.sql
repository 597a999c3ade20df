-- find_stream_events: reads a range of a stream's events, choosing the access path by their density in the log.
--
-- Arguments: as stream_events(). The index may lack versions that have been removed.
-- Returns:   as stream_events(), but consecutive versions or offsets are reduced to the first (expand_run()).
-- Errors:    none.
-- Tables:    stream_versions, record_batches (read).
--
-- A row has at most one event of a stream (append_events()). So if the range has as many events as offsets, each is a
-- row of its own and the version index need not be read, which halves the work.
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
     AND _first.record_offset = _first.base_offset AND _first.record_offset >= _earliest_offset THEN
    SELECT count(*)::int, NULL::bigint[], ARRAY[_first.record_offset], array_agg(e.payloads[1]),
           array_agg(e.producer_id) FILTER (WHERE e.producer_id IS NOT NULL),
           array_agg(e.producer_epoch) FILTER (WHERE e.producer_id IS NOT NULL),
           array_agg(e.first_sequence) FILTER (WHERE e.producer_id IS NOT NULL),
           array_agg(e.event_types[1]), array_agg(e.schema_versions[1]), array_agg(e.metadata[1]),
           array_agg(e.event_ids[1]) FILTER (WHERE e.producer_id IS NOT NULL),
           array_agg(e.payload_digests[1]) FILTER (WHERE e.producer_id IS NOT NULL)
      INTO _events
      FROM (SELECT b.producer_id, b.producer_epoch, b.first_sequence, b.payloads, b.event_types,
                   b.schema_versions, b.metadata, b.event_ids, b.payload_digests
              FROM record_batches b
             WHERE b.log_id = _log_id AND b.partition = _partition
               AND b.base_offset BETWEEN _first.record_offset AND _last.record_offset
             ORDER BY b.base_offset) e;
  END IF;
  -- Other streams are interleaved, an event is missing, or only some events have a producer.
  IF _events.event_count IS DISTINCT FROM _count OR cardinality(_events.producer_ids) <> _count THEN
    IF _last.base_offset - _first.base_offset <= 8 * _count THEN
      _events := stream_events_dense(_log_id, _partition, _stream_key, _first_version, _last_version,
                                     _earliest_offset, _first.base_offset, _last.base_offset);
    ELSE
      _events := stream_events(_log_id, _partition, _stream_key, _first_version, _last_version,
                               _earliest_offset);
    END IF;
  END IF;
  IF _events.event_count = _count THEN
    _events.versions := ARRAY[_first_version];
  END IF;
  RETURN _events;
END
$$;
