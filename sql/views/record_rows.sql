-- record_rows: batches unpacked into records, with the columns by which an index finds a batch.
--
-- For records and read(), which have what users see; nobody else may use it. A schema_version above
-- the range of int shows as NULL, and a timestamp outside the years 1 to 9999, which a client may have
-- written by mistake, as the time of appending: one odd record must not break everyone's query. So does -1, which
-- in Kafka means that the record has no timestamp.
CREATE OR REPLACE VIEW pgcursus.record_rows AS
SELECT b.log_id,
       b.partition,
       b.base_offset,
       b.last_offset,
       b.base_offset + coalesce(r.offset_delta, r.n - 1) AS "offset",
       r.key,
       r.payload,
       CASE WHEN r.unix_ms BETWEEN -62135596800000 AND 253402300799999 AND r.unix_ms <> -1
            -- In two steps: the product is a float8, which cannot hold every millisecond of these years.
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
            THEN b.first_sequence + r.n - 1
            ELSE b.first_sequence
       END AS sequence,
       CASE WHEN b.transaction_id IS NULL THEN NULL
            WHEN x.state IN ('committed', 'aborted') THEN x.state
            ELSE 'open'
       END AS transaction_state,
       b.kind <> 0 AS is_control,
       r.event_type,
       CASE WHEN r.schema_version <= 2147483647 THEN r.schema_version::int END AS schema_version,
       r.aggregate_version,
       r.metadata,
       CASE WHEN r.headers IS NOT NULL
            THEN pgcursus.other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata)
       END AS headers,
       b.append_delays IS NOT NULL AS is_merged,
       b.appended_at AS row_appended_at
  FROM pgcursus.record_batches b
  LEFT JOIN pgcursus.transaction_states x USING (transaction_id)
 CROSS JOIN LATERAL (
    -- Side by side in a select list, where this takes half the time that it takes in FROM. LIMIT lets the planner
    -- expect less than the thousand records a row that it takes for granted.
    SELECT generate_series(1, b.record_count) AS n, unnest(b.payloads) AS payload, unnest(b.keys) AS key,
           unnest(b.timestamps) AS unix_ms, unnest(b.offset_deltas) AS offset_delta,
           unnest(b.producer_ids) AS producer_id, unnest(b.producer_epochs) AS producer_epoch,
           unnest(b.sequences) AS sequence, unnest(b.event_types) AS event_type,
           unnest(b.schema_versions) AS schema_version, unnest(b.aggregate_versions) AS aggregate_version,
           unnest(b.metadata) AS metadata, unnest(b.headers) AS headers, unnest(b.append_delays) AS delay
     LIMIT b.record_count) r
 CROSS JOIN LATERAL (
    SELECT coalesce(b.appended_at + r.delay * interval '1 microsecond', b.appended_at) AS appended_at) own;
