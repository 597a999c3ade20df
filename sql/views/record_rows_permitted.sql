-- permitted_records: the retained rows of record_rows that the role may read, behind a security barrier.
--
-- Internal; the basis of the view raw_records. A barrier computes its columns before most conditions of a query apply, so
-- raw_records adds the expensive ones.
--
-- Views are created in the order of their file names, and this one must follow record_rows.
CREATE OR REPLACE VIEW pgcursus_internal.permitted_records WITH (security_barrier) AS
SELECT t.name AS topic,
       p.partition,
       r."offset",
       -- Leakproof comparisons are pushed below the barrier. The CASE keeps them from silently discarding a record whose
       -- content is unknown.
       CASE WHEN c.is_readable THEN r.key END AS key,
       CASE WHEN c.is_readable THEN r.payload END AS payload,
       r."timestamp",
       r.append_time AS appended_at,
       r.producer_id,
       r.producer_epoch,
       r.sequence,
       r.transaction_state,
       r.is_control,
       CASE WHEN c.is_readable THEN r.event_type END AS event_type,
       CASE WHEN c.is_readable THEN r.schema_version END AS schema_version,
       CASE WHEN c.is_readable THEN r.aggregate_version END AS aggregate_version,
       CASE WHEN c.is_readable THEN r.metadata END AS metadata,
       CASE WHEN c.is_readable THEN r.header_block END AS header_block,
       CASE WHEN c.is_readable THEN r.stored_schema_version END AS stored_schema_version,
       r.batch_offset,
       CASE WHEN r.are_keys_text THEN convert_from(r.key, 'UTF8') COLLATE "default"
            WHEN c.is_readable THEN pgcursus.text_of(r.key)
       END AS key_text,
       r.is_committed,
       r.are_payloads_text
  FROM pgcursus_internal.topic_definitions t
  JOIN pgcursus_internal.partition_states p USING (log_id)
 -- Two branches, so that conditions on appended_at and batch_offset need to unpack only merged batches.
 --
 -- ORDER BY sorts nothing. It keeps each a subquery, so that no plan reads a batch before the conditions on its topic
 -- and partition, which include the access check. Unlike OFFSET 0, it lets other conditions in.
 --
 -- After an ANALYZE, the planner would expect an average topic. It would then compile the query (JIT), which takes
 -- seconds even for a small one. The ranges keep the estimate as low as it is without statistics.
 CROSS JOIN LATERAL (
    (SELECT x."offset", x.key, x.payload, x."timestamp", x.producer_id, x.producer_epoch, x.sequence, x.transaction_state,
            x.is_control, x.event_type, x.schema_version, x.aggregate_version, x.metadata, x.header_block, x.stored_schema_version,
            x.is_committed, x.unsupported_codec, x.are_keys_text, x.are_payloads_text, x.row_appended_at AS append_time, x.base_offset AS batch_offset
       FROM pgcursus_internal.record_rows x
      WHERE NOT x.is_merged AND x.log_id = t.log_id AND x.partition = p.partition AND x.last_offset >= p.earliest_offset
        AND x.log_id BETWEEN t.log_id AND t.log_id AND x.partition BETWEEN p.partition AND p.partition
        AND (x.base_offset >= p.earliest_offset OR x."offset" >= p.earliest_offset)
      ORDER BY x.log_id)
    UNION ALL
    (SELECT x."offset", x.key, x.payload, x."timestamp", x.producer_id, x.producer_epoch, x.sequence, x.transaction_state,
            x.is_control, x.event_type, x.schema_version, x.aggregate_version, x.metadata, x.header_block, x.stored_schema_version,
            x.is_committed, x.unsupported_codec, x.are_keys_text, x.are_payloads_text, x.appended_at, x."offset"
       FROM pgcursus_internal.record_rows x
      WHERE x.is_merged AND x.log_id = t.log_id AND x.partition = p.partition AND x.last_offset >= p.earliest_offset
        AND x.log_id BETWEEN t.log_id AND t.log_id AND x.partition BETWEEN p.partition AND p.partition
        AND (x.base_offset >= p.earliest_offset OR x."offset" >= p.earliest_offset)
      ORDER BY x.log_id)) r
 CROSS JOIN LATERAL (
    SELECT CASE WHEN r.unsupported_codec IS NULL THEN true
                ELSE pgcursus_internal.fail_unsupported_codec(t.name, p.partition, r."offset", r.unsupported_codec)
           END AS is_readable) c
 WHERE c.is_readable AND pgcursus_internal.is_authorized(current_user, 'fetch', 'topic', t.name)
   AND EXISTS (SELECT FROM pgcursus_internal.batch_storage_guard);
