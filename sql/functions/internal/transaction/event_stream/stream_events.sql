-- stream_events: reads a range of a sparse stream's events, with one index lookup each.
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
         array_agg(e.event_id), array_agg(e.payload_digest)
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
