-- stored_records: returns the records at some offsets of a partition, with their columns as stored.
--
-- Returns:   unix_ms  the record's timestamp or else its append time; byte_count  its record_size().
-- Tables:    record_batches, partition_states (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.stored_records(_log_id bigint, _partition int, _offsets int8multirange)
RETURNS TABLE (
  record_offset bigint, unix_ms bigint, byte_count int, key bytea, payload bytea, event_type text, metadata text,
  headers bytea, schema_version bigint, aggregate_version bigint, event_id text, payload_digest text)
LANGUAGE sql STABLE
AS $$
  SELECT b.base_offset + coalesce(r.offset_delta, r.n - 1),
         pgcursus_internal.record_time(r.unix_ms, pgcursus_internal.append_time(b.appended_at, r.delay)),
         pgcursus_internal.record_size(r.key, r.payload, r.headers, r.event_type, r.metadata, r.event_id, r.payload_digest),
         r.key, r.payload, r.event_type, r.metadata, r.headers, r.schema_version, r.aggregate_version, r.event_id, r.payload_digest
    FROM pgcursus_internal.record_batches b
   CROSS JOIN LATERAL (
      SELECT generate_series(1, b.record_count) AS n, unnest(b.payloads) AS payload, unnest(b.keys) AS key,
             unnest(b.timestamps) AS unix_ms, unnest(b.offset_deltas) AS offset_delta, unnest(b.append_delays) AS delay,
             unnest(b.event_types) AS event_type, unnest(b.metadata) AS metadata, unnest(b.headers) AS headers,
             unnest(b.schema_versions) AS schema_version, unnest(b.aggregate_versions) AS aggregate_version,
             unnest(b.event_ids) AS event_id, unnest(b.payload_digests) AS payload_digest) r
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.kind = pgcursus_internal.batch_kind('data')
     AND b.base_offset < upper(_offsets)
     AND b.base_offset >= (SELECT p.earliest_offset
                             FROM pgcursus_internal.partition_states p
                            WHERE p.log_id = _log_id AND p.partition = _partition)
     AND b.base_offset >= coalesce((SELECT f.base_offset
                                      FROM pgcursus_internal.record_batches f
                                     WHERE f.log_id = _log_id AND f.partition = _partition
                                       AND f.base_offset <= lower(_offsets)
                                     ORDER BY f.base_offset DESC
                                     LIMIT 1), 0)
     AND _offsets @> b.base_offset + coalesce(r.offset_delta, r.n - 1)
$$;
