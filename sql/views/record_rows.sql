-- record_rows: record batches unpacked into records, with the index columns of each batch.
--
-- Internal; the basis of the view permitted_records and of read(). One malformed record must not fail a query, so a
-- schema_version outside the range of int becomes NULL, and a timestamp outside the years 1 to 9999 becomes the append
-- time. So does -1, Kafka's value for "no timestamp".
--
-- is_committed excludes markers and the records of aborted and open transactions. A condition on it skips whole batches.
--
-- are_keys_text and are_payloads_text are true if one call of text_of() has accepted all values of the batch. convert_from()
-- then cannot fail, and takes a third of the time.
--
-- A packed record with an unsupported_codec has no content here. A query that may reach one must pass it to
-- fail_unsupported_codec(), after its access check.
--
-- A query joins this view only as a LATERAL subquery with LIMIT, OFFSET or ORDER BY. A hash join or a sort inside it
-- would copy the arrays of a batch for each record.
CREATE OR REPLACE VIEW pgcursus_internal.record_rows AS
SELECT b.log_id,
       b.partition,
       b.base_offset,
       b.last_offset,
       b.base_offset + coalesce(a.offset_deltas[n], n - 1) AS "offset",
       a.keys[n] AS key,
       a.payloads[n] AS payload,
       CASE WHEN a.timestamps[n] BETWEEN -62135596800000 AND 253402300799999 AND a.timestamps[n] <> -1
            -- Two steps, because the product is a float8 and would lose milliseconds over this range.
            THEN timestamptz 'epoch' + a.timestamps[n] / 1000 * interval '1 second' + a.timestamps[n] % 1000 * interval '1 millisecond'
            ELSE own.appended_at
       END AS "timestamp",
       own.appended_at,
       nullif(CASE WHEN b.producer_ids IS NULL THEN b.producer_id ELSE a.producer_ids[n] END, '')
         AS producer_id,
       CASE WHEN b.producer_epochs IS NULL THEN coalesce(x.producer_epoch, b.producer_epoch) ELSE a.producer_epochs[n] END
         AS producer_epoch,
       CASE WHEN b.sequences IS NOT NULL THEN a.sequences[n]
            WHEN b.last_sequence - b.first_sequence = b.record_count - 1
            THEN b.first_sequence + (n - 1)  -- the last may be the largest bigint
            ELSE b.first_sequence
       END AS sequence,
       CASE WHEN b.transaction_id IS NULL THEN NULL
            WHEN x.state IN ('committed', 'aborted') THEN x.state
            ELSE 'open'
       END AS transaction_state,
       b.kind <> 0 AS is_control,  -- batch_kind('data'), which every query would have to evaluate
       a.event_types[n] AS event_type,
       CASE WHEN a.schema_versions[n] <= 2147483647 THEN a.schema_versions[n]::int END AS schema_version,
       a.aggregate_versions[n] AS aggregate_version,
       a.metadata[n] AS metadata,
       CASE WHEN a.headers[n] IS NOT NULL THEN pgcursus_internal.other_headers(
         a.headers[n], a.event_types[n], a.schema_versions[n], a.aggregate_versions[n], a.metadata[n]) END AS headers,
       b.append_delays IS NOT NULL AS is_merged,
       b.appended_at AS row_appended_at,
       a.headers[n] AS header_block,
       a.schema_versions[n] AS stored_schema_version,
       a.unsupported_codec,
       b.event_ids[n] AS event_id,
       b.payload_digests[n] AS payload_digest,
       b.kind = 0 AND (b.transaction_id IS NULL OR (x.state = 'committed') IS TRUE) AS is_committed,
       a.are_keys_text,
       a.are_payloads_text
  FROM pgcursus_internal.record_batches b
  -- LIMIT prevents a hash join, which would read all batches before it returns the first.
  LEFT JOIN LATERAL (
    SELECT s.state, s.producer_epoch
      FROM pgcursus_internal.transaction_states s
     WHERE b.transaction_id IS NOT NULL AND s.transaction_id = b.transaction_id
     LIMIT 1) x ON true
 -- Appending an element decompresses an array once, and gives PostgreSQL's expanded form, in which a subscript takes
 -- constant time. Unlike with unnest(), an array that the query does not use is not read.
 CROSS JOIN LATERAL (
    SELECT b.record_count, s.unsupported_codec,
           CASE WHEN s.payloads IS NOT NULL THEN array_append(s.payloads, NULL) END AS payloads,
           CASE WHEN s.keys IS NOT NULL THEN array_append(s.keys, NULL) END AS keys,
           CASE WHEN s.timestamps IS NOT NULL THEN array_append(s.timestamps, NULL) END AS timestamps,
           CASE WHEN s.event_types IS NOT NULL THEN array_append(s.event_types, NULL) END AS event_types,
           CASE WHEN s.schema_versions IS NOT NULL THEN array_append(s.schema_versions, NULL) END AS schema_versions,
           CASE WHEN s.aggregate_versions IS NOT NULL THEN array_append(s.aggregate_versions, NULL) END AS aggregate_versions,
           CASE WHEN s.metadata IS NOT NULL THEN array_append(s.metadata, NULL) END AS metadata,
           CASE WHEN s.headers IS NOT NULL THEN array_append(s.headers, NULL) END AS headers,
           CASE WHEN b.offset_deltas IS NOT NULL THEN array_append(b.offset_deltas, NULL) END AS offset_deltas,
           CASE WHEN b.append_delays IS NOT NULL THEN array_append(b.append_delays, NULL) END AS append_delays,
           CASE WHEN b.producer_ids IS NOT NULL THEN array_append(b.producer_ids, NULL) END AS producer_ids,
           CASE WHEN b.producer_epochs IS NOT NULL THEN array_append(b.producer_epochs, NULL) END AS producer_epochs,
           CASE WHEN b.sequences IS NOT NULL THEN array_append(b.sequences, NULL) END AS sequences,
           -- The test does not pay for one or two records. The separator keeps the halves of a character in two values apart.
           CASE WHEN b.record_count > 2
                THEN (SELECT pgcursus.text_of(string_agg(u.key, ' ')) IS NOT NULL FROM (SELECT unnest(s.keys) AS key) u)
           END AS are_keys_text,
           CASE WHEN b.record_count > 2
                THEN (SELECT pgcursus.text_of(string_agg(u.payload, ' ')) IS NOT NULL FROM (SELECT unnest(s.payloads) AS payload) u)
           END AS are_payloads_text
      FROM (SELECT coalesce((p.unpacked).payloads, b.payloads) AS payloads,
                   coalesce((p.unpacked).keys, b.keys) AS keys,
                   coalesce((p.unpacked).timestamps, b.timestamps) AS timestamps,
                   coalesce((p.unpacked).event_types, b.event_types) AS event_types,
                   coalesce((p.unpacked).schema_versions, b.schema_versions) AS schema_versions,
                   coalesce((p.unpacked).aggregate_versions, b.aggregate_versions) AS aggregate_versions,
                   coalesce((p.unpacked).metadata, b.metadata) AS metadata,
                   coalesce((p.unpacked).headers, b.headers) AS headers,
                   (p.unpacked).unsupported_codec
              FROM (SELECT CASE WHEN b.packed IS NOT NULL THEN pgcursus_internal.unpack_arrays(
                             b.packed, b.compression, b.packed_skip, b.record_count, b.timestamps, b.timestamp_starts) END AS unpacked
                    OFFSET 0) p) s  -- OFFSET 0 unpacks once for all columns
    OFFSET 0) a
 -- generate_series() takes half as long in a select list as in FROM. LIMIT lowers the planner's default estimate of 1,000
 -- records per batch.
 CROSS JOIN LATERAL (SELECT generate_series(1, a.record_count) AS n LIMIT a.record_count) r
 CROSS JOIN LATERAL (
    SELECT coalesce(b.appended_at + a.append_delays[n] * interval '1 microsecond', b.appended_at) AS appended_at) own;
