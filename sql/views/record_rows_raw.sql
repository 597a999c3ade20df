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
CREATE OR REPLACE VIEW pgcursus.raw_records WITH (security_barrier) AS
WITH retained AS NOT MATERIALIZED (
  -- Leakproof comparisons are pushed below the barrier. The CASE keeps them from silently discarding a record whose
  -- content is unknown.
  SELECT t.name AS topic, p.partition, r.base_offset, r."offset", r."timestamp", r.appended_at, r.producer_id,
         r.producer_epoch, r.sequence, r.transaction_state, r.is_control, r.is_committed, r.is_merged, r.row_appended_at,
         CASE WHEN c.is_readable THEN r.key END AS key,
         CASE WHEN c.is_readable THEN r.payload END AS payload,
         CASE WHEN c.is_readable THEN r.event_type END AS event_type,
         CASE WHEN c.is_readable THEN r.schema_version END AS schema_version,
         CASE WHEN c.is_readable THEN r.aggregate_version END AS aggregate_version,
         CASE WHEN c.is_readable THEN r.metadata END AS metadata,
         CASE WHEN c.is_readable THEN r.headers END AS headers
    FROM pgcursus_internal.topic_definitions t
    JOIN pgcursus_internal.partition_states p USING (log_id)
   -- ORDER BY sorts nothing. It keeps this a subquery, so that no plan reads a batch before the conditions on its topic
   -- and partition, which include the access check. Unlike OFFSET 0, it lets other conditions in.
   CROSS JOIN LATERAL (
      SELECT x.*
        FROM pgcursus_internal.record_rows x
       WHERE x.log_id = t.log_id AND x.partition = p.partition
         -- After an ANALYZE, the planner would expect an average topic. It would then compile the query (JIT), which takes
         -- seconds even for a small one. These ranges keep the estimate as low as it is without statistics.
         AND x.log_id BETWEEN t.log_id AND t.log_id AND x.partition BETWEEN p.partition AND p.partition
         AND x.last_offset >= p.earliest_offset AND x."offset" >= p.earliest_offset
       ORDER BY x.log_id) r
   CROSS JOIN LATERAL (
      SELECT CASE WHEN r.unsupported_codec IS NULL THEN true
                  ELSE pgcursus_internal.fail_unsupported_codec(t.name, p.partition, r."offset", r.unsupported_codec)
             END AS is_readable) c
   WHERE c.is_readable AND pgcursus_internal.is_authorized(current_user, 'fetch', 'topic', t.name)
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
       r.batch_offset,
       pgcursus.text_of(r.key) AS key_text,
       r.is_committed
  -- Two branches, so that conditions on appended_at and batch_offset need to unpack only merged batches.
  FROM (SELECT o.*, o.row_appended_at AS append_time, o.base_offset AS batch_offset FROM retained o WHERE NOT o.is_merged
         UNION ALL
        SELECT m.*, m.appended_at, m."offset" FROM retained m WHERE m.is_merged) r;

CREATE OR REPLACE RULE reject_insert AS ON INSERT TO pgcursus.raw_records
  DO INSTEAD SELECT pgcursus_internal.reject_record_change('INSERT', 'raw_records');
CREATE OR REPLACE RULE reject_update AS ON UPDATE TO pgcursus.raw_records
  DO INSTEAD SELECT pgcursus_internal.reject_record_change('UPDATE', 'raw_records');
CREATE OR REPLACE RULE reject_delete AS ON DELETE TO pgcursus.raw_records
  DO INSTEAD SELECT pgcursus_internal.reject_record_change('DELETE', 'raw_records');
