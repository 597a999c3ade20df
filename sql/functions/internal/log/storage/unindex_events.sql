-- unindex_events: removes events that are below the log start offset from the index of their streams.
--
-- Arguments: _log_id, _partition; _from, _to  the range of offsets, excluding _to. Their rows must still exist.
-- Tables:    topic_definitions, record_batches (read), stream_versions (written).
--
-- A stream keeps its last version. That row is deleted together with the next event's.
CREATE OR REPLACE FUNCTION pgcursus_internal.unindex_events(_log_id bigint, _partition int, _from bigint, _to bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = _log_id AND t.event_sourcing) THEN
    RETURN;
  END IF;
  DELETE FROM stream_versions v
   USING (SELECT short_key(e.key) AS stream_key, min(e.version) AS first_version, max(e.version) AS last_version
            FROM record_batches b, unnest(b.keys, b.aggregate_versions) AS e (key, version)
           WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _from AND b.base_offset < _to
             AND e.version > 0
           GROUP BY 1) s
   WHERE v.log_id = _log_id AND v.stream_key = s.stream_key AND v.version BETWEEN s.first_version - 1 AND s.last_version
     AND v.partition = _partition AND v.record_offset < _to
     AND v.version < (SELECT max(h.version) FROM stream_versions h WHERE h.log_id = _log_id AND h.stream_key = s.stream_key);
END
$$;
