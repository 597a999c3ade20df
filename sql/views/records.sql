-- records: the committed records of all topics.
--
-- It omits transaction markers and the records of aborted and open transactions, which raw_records shows. Unlike read(),
-- it does not stop at the first open transaction.
--
-- The history of a tiered topic, below partitions.local_start_offset, raises an error, unless a condition on topic,
-- partition or offset excludes it. records() can also exclude it by time, and raw_records has only what PostgreSQL stores.
--
-- Use it to scan topics. A condition on offset still unpacks every batch; the function records() returns the same rows
-- and seeks by index. The first 17 columns match the type log_record. Topics that the role may not read are omitted,
-- behind a security barrier. A packed batch that is compressed with gzip, snappy or zstd raises an error,
-- unless a comparison on topic, partition, offset, timestamp or appended_at excludes its records.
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
--   transaction_state  committed; NULL for a non-transactional record
--   is_control         always false; see raw_records
--   event_type         event type, set by the producer
--   schema_version     schema version of the payload
--   aggregate_version  version of the event in its stream
--   metadata           metadata set by the producer
--   headers            record headers as an object, except the cursus-* headers that are shown as columns
--   payload_text       the payload as text; NULL if it is not UTF-8 text
--   payload_json       the payload as jsonb; NULL if it is not valid JSON
--   batch_offset       base offset of the record's batch; the record's own offset once batches have been merged
--   key_text           the key as text; NULL if it is not UTF-8 text
CREATE OR REPLACE VIEW pgcursus.records AS
SELECT r.topic, r.partition, r."offset", r.key, r.payload, r."timestamp", r.appended_at, r.producer_id, r.producer_epoch,
       r.sequence, r.transaction_state, r.is_control, r.event_type, r.schema_version, r.aggregate_version, r.metadata,
       CASE WHEN r.header_block IS NOT NULL THEN pgcursus_internal.other_headers(
         r.header_block, r.event_type, r.stored_schema_version, r.aggregate_version, r.metadata) END AS headers,
       CASE WHEN r.are_payloads_text THEN convert_from(r.payload, 'UTF8') COLLATE "default" ELSE pgcursus.text_of(r.payload) END
         AS payload_text,
       j.payload_json, r.batch_offset, r.key_text
  FROM (
    -- A view cannot inspect the query's conditions. This branch has a row for each offloaded offset, and fails at the first one
    -- that they admit. The other columns are unknown, so they derive from the result of a set-returning function: PostgreSQL
    -- applies the conditions on such a column only after the call, and does not omit the call if the query uses none of them.
    SELECT h.topic, h.partition, h."offset", (h.record).key, (h.record).payload, (h.record)."timestamp", (h.record).appended_at,
           (h.record).producer_id, (h.record).producer_epoch, (h.record).sequence, (h.record).transaction_state,
           (h.record).is_control, (h.record).event_type, (h.record).schema_version, (h.record).aggregate_version,
           (h.record).metadata, (h.record).key AS header_block, (h.record).sequence AS stored_schema_version,
           (h.record)."offset" AS batch_offset, (h.record).metadata AS key_text, true AS is_committed,
           false AS are_payloads_text
      FROM (SELECT o.topic, o.partition, n."offset",
                   pgcursus_internal.fail_offloaded_record(o.topic, o.partition, n."offset", o.end_offset) AS record
              FROM pgcursus_internal.offloaded_ranges o
             -- In FROM, the function would store all its rows first.
             CROSS JOIN LATERAL (SELECT generate_series(o.start_offset, o.end_offset - 1) AS "offset") n) h
     UNION ALL
    TABLE pgcursus_internal.permitted_records) r
  LEFT JOIN LATERAL (SELECT pgcursus.json_of(r.payload) AS payload_json GROUP BY () OFFSET 0) j ON true  -- as in raw_records
 WHERE r.is_committed;

CREATE OR REPLACE RULE reject_insert AS ON INSERT TO pgcursus.records
  DO INSTEAD SELECT pgcursus_internal.reject_record_change('INSERT', 'records');
CREATE OR REPLACE RULE reject_update AS ON UPDATE TO pgcursus.records
  DO INSTEAD SELECT pgcursus_internal.reject_record_change('UPDATE', 'records');
CREATE OR REPLACE RULE reject_delete AS ON DELETE TO pgcursus.records
  DO INSTEAD SELECT pgcursus_internal.reject_record_change('DELETE', 'records');
