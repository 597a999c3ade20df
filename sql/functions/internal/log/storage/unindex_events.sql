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
AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = _log_id AND t.event_sourcing) THEN
    RETURN;
  END IF;
  DELETE FROM stream_versions d
   WHERE d.ctid = ANY (ARRAY(
           SELECT v.ctid
             FROM (SELECT short_key(e.key) AS stream_key, min(e.version) AS first_version, max(e.version) AS last_version
                     FROM record_batches b, unnest(b.keys, b.aggregate_versions) AS e (key, version)
                    WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _from AND b.base_offset < _to
                      AND e.version > 0
                    GROUP BY 1) s
            CROSS JOIN LATERAL (
               SELECT o.ctid
                 FROM stream_versions o
                WHERE o.log_id = _log_id AND o.stream_key = s.stream_key
                  AND o.version BETWEEN s.first_version - 1 AND s.last_version
                  AND o.partition = _partition AND o.record_offset < _to
                  AND o.version < (SELECT max(h.version) FROM stream_versions h
                                    WHERE h.log_id = _log_id AND h.stream_key = s.stream_key)
               OFFSET 0) v));  -- one lookup for each stream, whatever the statistics
END
$$;
