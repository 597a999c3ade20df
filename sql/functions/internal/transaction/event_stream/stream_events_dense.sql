-- stream_events_dense: reads a range of a stream's events that are close together in the log.
--
-- Arguments: as stream_events(); _first_base, _last_base  the base offsets of the first and last event's rows.
-- Returns:   as stream_events().
-- Errors:    none.
-- Tables:    stream_versions, record_batches (read).
--
-- A merge join of index and log takes less than half the time of a lookup per event. A row has at most one event of a
-- stream (append_events()), so offset order is version order. The function exists for that plan, and is the only helper
-- with planner options of its own.
CREATE OR REPLACE FUNCTION pgcursus_internal.stream_events_dense(
  _log_id bigint, _partition int, _stream_key bytea, _first_version bigint, _last_version bigint,
  _earliest_offset bigint, _first_base bigint, _last_base bigint)
RETURNS pgcursus_internal.stream_events
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET enable_mergejoin = on SET enable_nestloop = off SET enable_sort = on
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
             AND r.base_offset BETWEEN _first_base AND _last_base
           ORDER BY r.base_offset) e;
  RETURN _events;
END
$$;
