-- raw_records: the log as it is stored, with transaction markers and the records of aborted and open transactions.
--
-- Use it to inspect transactions, or to read only the part of a tiered topic that is in PostgreSQL; add WHERE is_committed for that.
-- The other notes on the view records apply here too.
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
--   key_text           the key as text; NULL if it is not UTF-8 text
--   is_committed       whether the view records has the row
CREATE OR REPLACE VIEW pgcursus.raw_records AS
SELECT r.topic, r.partition, r."offset", r.key, r.payload, r."timestamp", r.appended_at, r.producer_id, r.producer_epoch,
       r.sequence, r.transaction_state, r.is_control, r.event_type, r.schema_version, r.aggregate_version, r.metadata,
       CASE WHEN r.header_block IS NOT NULL THEN pgcursus_internal.other_headers(
         r.header_block, r.event_type, r.stored_schema_version, r.aggregate_version, r.metadata) END AS headers,
       CASE WHEN r.are_payloads_text THEN convert_from(r.payload, 'UTF8') COLLATE "default" ELSE pgcursus.text_of(r.payload) END
         AS payload_text,
       j.payload_json, r.batch_offset, r.key_text, r.is_committed
  FROM pgcursus_internal.permitted_records r
  -- The join parses a payload once, however often the query uses it. GROUP BY proves that it has one row, so the
  -- planner removes it from a query that does not.
  LEFT JOIN LATERAL (SELECT pgcursus.json_of(r.payload) AS payload_json GROUP BY () OFFSET 0) j ON true;

CREATE OR REPLACE RULE reject_insert AS ON INSERT TO pgcursus.raw_records
  DO INSTEAD SELECT pgcursus_internal.reject_record_change('INSERT', 'raw_records');
CREATE OR REPLACE RULE reject_update AS ON UPDATE TO pgcursus.raw_records
  DO INSTEAD SELECT pgcursus_internal.reject_record_change('UPDATE', 'raw_records');
CREATE OR REPLACE RULE reject_delete AS ON DELETE TO pgcursus.raw_records
  DO INSTEAD SELECT pgcursus_internal.reject_record_change('DELETE', 'raw_records');
