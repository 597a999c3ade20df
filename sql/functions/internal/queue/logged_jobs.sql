-- logged_jobs: returns the records of a partition that have the given offsets, in order, with the columns of take().
--
-- Tables:    record_ids (read), and as batches_between().
--
-- The view record_rows unnests whole rows, which can have thousands of records. This function unnests only the slice
-- from low to high. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.logged_jobs(_log_id bigint, _partition int, _offsets int8multirange)
RETURNS TABLE (
  record_offset bigint, id bigint, key bytea, payload bytea, created_at timestamptz, event_type text, metadata text,
  headers jsonb, byte_count int)
LANGUAGE sql STABLE
AS $$
  SELECT o.record_offset, j.id, r.key, r.payload,
         coalesce(pgcursus_internal.record_timestamp(r.unix_ms), r.appended_at + r.delay * interval '1 microsecond', r.appended_at),
         r.event_type, r.metadata,
         CASE WHEN r.headers IS NOT NULL
              THEN pgcursus_internal.other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata) END,
         pgcursus_internal.record_size(r.key, r.payload, r.headers, r.event_type, r.metadata)
    FROM (SELECT s.base_offset, s.appended_at, generate_series(s.low, s.high) AS n,
                 unnest(s.offset_deltas[s.low:s.high]) AS offset_delta, unnest(s.keys[s.low:s.high]) AS key,
                 unnest(s.payloads[s.low:s.high]) AS payload, unnest(s.timestamps[s.low:s.high]) AS unix_ms,
                 unnest(s.event_types[s.low:s.high]) AS event_type,
                 unnest(s.schema_versions[s.low:s.high]) AS schema_version,
                 unnest(s.aggregate_versions[s.low:s.high]) AS aggregate_version,
                 unnest(s.metadata[s.low:s.high]) AS metadata, unnest(s.headers[s.low:s.high]) AS headers,
                 unnest(s.append_delays[s.low:s.high]) AS delay
            FROM (SELECT b.*,  -- width_bucket() counts the deltas that are not greater than its first argument
                         1 + coalesce(width_bucket(lower(_offsets) - 1 - b.base_offset, b.offset_deltas::bigint[]),
                                      least(greatest(lower(_offsets) - b.base_offset, 0), b.record_count))::int AS low,
                         coalesce(width_bucket(upper(_offsets) - 1 - b.base_offset, b.offset_deltas::bigint[]),
                                  least(upper(_offsets) - b.base_offset, b.record_count))::int AS high
                    FROM pgcursus_internal.batches_between(_log_id, _partition, lower(_offsets), upper(_offsets), NULL) b
                  OFFSET 0) s) r  -- OFFSET 0 computes low and high once
   CROSS JOIN LATERAL (SELECT r.base_offset + coalesce(r.offset_delta, r.n - 1)) AS o (record_offset)
   CROSS JOIN LATERAL pgcursus_internal.job_id_at(_log_id, _partition, o.record_offset) j
   WHERE _offsets @> o.record_offset
$$;
