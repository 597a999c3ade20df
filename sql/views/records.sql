-- records: the retained records of all topics, including aborted and control records.
--
-- Use it to scan topics. A condition on offset still unpacks every batch; the function records() returns the same rows
-- and seeks by index. The first 17 columns match the type log_record. Topics that the role may not read are omitted,
-- and the view is a security barrier. A query that does not exclude the packed topics by a comparison on topic raises
-- an error, because their records would be missing.
--
-- Columns:
--   topic              topic name
--   partition          partition number, from 0
--   offset             offset in the partition
--   key                record key; NULL if it has none
--   payload            record value; NULL is a tombstone, which deletes the key in a compacted topic
--   timestamp          record timestamp; the append time if it is missing (-1) or outside the years 1 to 9999
--   appended_at        time when the record was appended
--   producer_id        producer ID, if known
--   producer_epoch     producer epoch
--   sequence           producer sequence number
--   transaction_state  open, committed or aborted; NULL for a non-transactional record
--   is_control         whether it is a control record (a transaction marker)
--   event_type         event type, set by the producer
--   schema_version     schema version of the payload
--   aggregate_version  version of the event in its stream
--   metadata           metadata set by the producer
--   headers            record headers as an object, except the cursus-* headers that are shown as columns
--   payload_text       the payload as text; NULL if it is not UTF-8 text
--   payload_json       the payload as jsonb; NULL if it is not valid JSON
--   batch_offset       base offset of the record's batch; the record's own offset once batches have been merged
CREATE OR REPLACE VIEW pgcursus.records WITH (security_barrier) AS
WITH retained AS NOT MATERIALIZED (
  -- Leakproof comparisons are pushed below the barrier, and EXPLAIN ANALYZE reports how many rows they pass. The CASE
  -- makes the content depend on the topic's row, so it cannot be compared before the access check.
  SELECT t.name AS topic, r.partition, r.base_offset, r."offset", r."timestamp", r.appended_at, r.producer_id,
         r.producer_epoch, r.sequence, r.transaction_state, r.is_control, r.schema_version, r.aggregate_version,
         r.is_merged, r.row_appended_at,
         CASE WHEN t.log_id = r.log_id THEN r.key END AS key,
         CASE WHEN t.log_id = r.log_id THEN r.payload END AS payload,
         CASE WHEN t.log_id = r.log_id THEN r.event_type END AS event_type,
         CASE WHEN t.log_id = r.log_id THEN r.metadata END AS metadata,
         CASE WHEN t.log_id = r.log_id THEN r.headers END AS headers
    FROM pgcursus_internal.record_rows r
    JOIN pgcursus_internal.topic_definitions t USING (log_id)
    JOIN pgcursus_internal.partition_states p
      ON p.log_id = r.log_id AND p.partition = r.partition AND r."offset" >= p.earliest_offset
   WHERE NOT t.is_packed AND pgcursus_internal.is_authorized(current_user, 'fetch', 'topic', t.name)
     AND EXISTS (SELECT FROM pgcursus_internal.batch_storage_guard)
)
SELECT r.topic,
       r.partition,
       r."offset",
       r.key,
       r.payload,
       r."timestamp",
       r.append_time AS appended_at,
       r.producer_id,
       r.producer_epoch,
       r.sequence,
       r.transaction_state,
       r.is_control,
       r.event_type,
       r.schema_version,
       r.aggregate_version,
       r.metadata,
       r.headers,
       pgcursus.text_of(r.payload) AS payload_text,
       pgcursus.json_of(r.payload) AS payload_json,
       r.batch_offset
  -- In the first branch, only topic comes from the table, so no condition on another column can avoid the error.
  FROM (SELECT t.name AS topic, f.partition, f."offset" AS base_offset, f."offset", f."timestamp", f.appended_at,
               f.producer_id COLLATE "C" AS producer_id, f.producer_epoch, f.sequence, f.transaction_state, f.is_control,
               f.schema_version, f.aggregate_version, false AS is_merged, f.appended_at AS row_appended_at, f.key,
               f.payload, f.event_type, f.metadata, f.headers, f.appended_at AS append_time, f."offset" AS batch_offset
          FROM pgcursus_internal.topic_definitions t, pgcursus_internal.fail_packed_topic(t.name) f
         WHERE t.is_packed AND pgcursus_internal.is_authorized(current_user, 'fetch', 'topic', t.name)
         UNION ALL
        -- Two branches, so that conditions on appended_at and batch_offset need to unpack only merged batches.
        SELECT o.*, o.row_appended_at, o.base_offset FROM retained o WHERE NOT o.is_merged
         UNION ALL
        SELECT m.*, m.appended_at, m."offset" FROM retained m WHERE m.is_merged) r;
