-- aggregate_range: aggregate_proof() and a range of the key's events, in one snapshot.
--
-- Arguments: _log_id, _partition, _key; _from_sequence, _to_sequence  the range, which starts at 1 or later;
--            _max_records  the range is cut off after this many events;
--            _max_bytes  no events are returned if the range is larger than this.
-- Returns:   the columns of aggregate_proof(), range_count, and arrays with one element per event. There are no events
--            if the proof is incomplete or the range too large.
-- Errors:    PC001 stale_log.
-- Tables:    as aggregate_proof() and read_stream_page().
CREATE OR REPLACE FUNCTION pgcursus_internal.aggregate_range(
  _log_id bigint, _partition int, _key bytea, _from_sequence bigint, _to_sequence bigint,
  _max_records bigint, _max_bytes bigint)
RETURNS TABLE (
  earliest_sequence bigint, latest_sequence bigint, first_offset bigint, last_offset bigint,
  event_count bigint, first_event_id text, last_event_id text, is_complete boolean,
  proof_hwm bigint, status text, diagnostic text, range_count int, sequences bigint[],
  offsets bigint[], event_ids text[], event_types text[], payloads bytea[])
LANGUAGE sql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT p.*, CASE WHEN r.last_version = w.last_sequence THEN r.event_count ELSE 0 END, r.versions,
         r.offsets, r.event_ids, r.event_types, r.payloads
    FROM aggregate_proof(_log_id, _partition, _key, NULL) p
   CROSS JOIN LATERAL (
     SELECT least(_to_sequence, p.latest_sequence,
                  least(_from_sequence, coalesce(p.latest_sequence, 0)) + _max_records - 1)) w (last_sequence)
   CROSS JOIN LATERAL (
     SELECT max(g.last_version) AS last_version, count(*)::int AS event_count,
            array_agg(e.version ORDER BY e.version) AS versions,
            array_agg(e.record_offset ORDER BY e.version) AS offsets,
            array_agg(e.event_id ORDER BY e.version) AS event_ids,
            array_agg(e.event_type ORDER BY e.version) AS event_types,
            array_agg(e.payload ORDER BY e.version) AS payloads
       FROM read_stream_page(_log_id, _key, _from_sequence, w.last_sequence, false, _max_records,
                             _max_bytes, 256) g
      CROSS JOIN LATERAL unnest(expand_run(g.versions, g.event_count),
                                expand_run(g.offsets, g.event_count), g.event_ids, g.event_types,
                                g.payloads) e (version, record_offset, event_id, event_type, payload)
      WHERE p.status = 'complete' AND _from_sequence <= w.last_sequence) r
$$;
