-- record_rows: record batches unpacked into records, with the index columns of each batch.
--
-- Internal; the basis of the view raw_records and of read(). One malformed record must not fail a query, so a
-- schema_version outside the range of int becomes NULL, and a timestamp outside the years 1 to 9999 becomes the append
-- time. So does -1, Kafka's value for "no timestamp".
--
-- is_committed excludes markers and the records of aborted and open transactions. A condition on it skips whole batches.
--
-- A packed record with an unsupported_codec has no content here. A query that may reach one must pass it to
-- fail_unsupported_codec(), after its access check.
CREATE OR REPLACE VIEW pgcursus_internal.record_rows AS
SELECT b.log_id,
       b.partition,
       b.base_offset,
       b.last_offset,
       b.base_offset + coalesce(r.offset_delta, r.n - 1) AS "offset",
       r.key,
       r.payload,
       CASE WHEN r.unix_ms BETWEEN -62135596800000 AND 253402300799999 AND r.unix_ms <> -1
            -- Two steps, because the product is a float8 and would lose milliseconds over this range.
            THEN timestamptz 'epoch' + r.unix_ms / 1000 * interval '1 second' + r.unix_ms % 1000 * interval '1 millisecond'
            ELSE own.appended_at
       END AS "timestamp",
       own.appended_at,
       nullif(CASE WHEN b.producer_ids IS NULL THEN b.producer_id ELSE r.producer_id END, '')
         AS producer_id,
       CASE WHEN b.producer_epochs IS NULL THEN coalesce(x.producer_epoch, b.producer_epoch) ELSE r.producer_epoch END
         AS producer_epoch,
       CASE WHEN b.sequences IS NOT NULL THEN r.sequence
            WHEN b.last_sequence - b.first_sequence = b.record_count - 1
            THEN b.first_sequence + (r.n - 1)  -- the last may be the largest bigint
            ELSE b.first_sequence
       END AS sequence,
       CASE WHEN b.transaction_id IS NULL THEN NULL
            WHEN x.state IN ('committed', 'aborted') THEN x.state
            ELSE 'open'
       END AS transaction_state,
       b.kind <> 0 AS is_control,  -- batch_kind('data'), which every query would have to evaluate
       r.event_type,
       CASE WHEN r.schema_version <= 2147483647 THEN r.schema_version::int END AS schema_version,
       r.aggregate_version,
       r.metadata,
       CASE WHEN r.headers IS NOT NULL
            THEN pgcursus_internal.other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata)
       END AS headers,
       b.append_delays IS NOT NULL AS is_merged,
       b.appended_at AS row_appended_at,
       r.headers AS header_block,
       r.schema_version AS stored_schema_version,
       r.unsupported_codec,
       b.event_ids[r.n] AS event_id,
       b.payload_digests[r.n] AS payload_digest,
       b.kind = 0 AND (b.transaction_id IS NULL OR (x.state = 'committed') IS TRUE) AS is_committed
  FROM pgcursus_internal.record_batches b
  -- LIMIT prevents a hash join, which would read all batches before it returns the first.
  LEFT JOIN LATERAL (
    SELECT s.state, s.producer_epoch
      FROM pgcursus_internal.transaction_states s
     WHERE b.transaction_id IS NOT NULL AND s.transaction_id = b.transaction_id
     LIMIT 1) x ON true
 CROSS JOIN LATERAL (
    -- Set-returning functions take half as long in a select list as in FROM. LIMIT lowers the planner's default
    -- estimate of 1,000 records per batch.
   (SELECT generate_series(1, b.record_count) AS n, unnest(b.payloads) AS payload, unnest(b.keys) AS key,
           unnest(b.timestamps) AS unix_ms, unnest(b.offset_deltas) AS offset_delta,
           unnest(b.producer_ids) AS producer_id, unnest(b.producer_epochs) AS producer_epoch,
           unnest(b.sequences) AS sequence, unnest(b.event_types) AS event_type,
           unnest(b.schema_versions) AS schema_version, unnest(b.aggregate_versions) AS aggregate_version,
           unnest(b.metadata) AS metadata, unnest(b.headers) AS headers, unnest(b.append_delays) AS delay,
           NULL::smallint AS unsupported_codec
     WHERE b.packed IS NULL
     LIMIT b.record_count)
     UNION ALL
    SELECT u.n, u.payload, u.key, u.unix_ms, NULL, NULL, NULL, NULL, u.event_type, u.schema_version, u.aggregate_version,
           u.metadata, u.headers, NULL, u.unsupported_codec
      FROM pgcursus_internal.unpack_records(b.packed, b.compression, b.packed_skip, b.record_count, b.timestamps,
                                            b.timestamp_starts) u
     WHERE b.packed IS NOT NULL) r
 CROSS JOIN LATERAL (
    SELECT coalesce(b.appended_at + r.delay * interval '1 microsecond', b.appended_at) AS appended_at) own;
