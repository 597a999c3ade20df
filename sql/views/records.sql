-- records: every retained record of every topic, one row each, whatever its transaction's state.
--
-- For looking at a whole topic or many. A condition on an offset reads all of it, as an offset is known only after its
-- row has been unpacked: the function records() has the same rows, and begins at an offset or a time by the index.
-- Markers of transactions are rows with
-- is_control. The first 17 columns are those of the type log_record. Topics that the role may not read are not there; being
-- a security barrier, the view calls no function of a condition on their records.
--
-- Columns:
--   topic              its name
--   partition          from 0 on
--   offset             its place in the partition
--   key                the bytes by which records belong together; NULL: none
--   payload            what it says, as bytes; NULL: nothing, which deletes the key in a compacted topic
--   timestamp          the record's own time; when it was appended if it has none (-1), or one outside the years 1 to 9999
--   appended_at        when it was appended
--   producer_id        who sent it, as far as it is known
--   producer_epoch     of that producer
--   sequence           of that producer
--   transaction_state  NULL without a transaction; else open, committed or aborted
--   is_control         whether it is the marker of a transaction's end, and no record of a client
--   event_type         of an event, or as the client says
--   schema_version     of the payload
--   aggregate_version  of an event, in its stream
--   metadata           the client's
--   headers            the client's, as an object, without the cursus-* headers that are shown as columns
--   payload_text       the payload as text; NULL: it is none, or not UTF-8
--   payload_json       the payload as JSON; NULL: it is none
--   batch_offset       of the first record that was appended with it; its own offset once its row has been merged
CREATE OR REPLACE VIEW pgcursus.records WITH (security_barrier) AS
WITH retained AS NOT MATERIALIZED (
  -- Comparisons pass the barrier, and EXPLAIN ANALYZE counts what they let through. So what a record says depends on the
  -- row of its topic, and cannot be looked at before that has been let through.
  SELECT t.name AS topic, r.partition, r.base_offset, r."offset", r."timestamp", r.appended_at, r.producer_id,
         r.producer_epoch, r.sequence, r.transaction_state, r.is_control, r.schema_version, r.aggregate_version,
         r.is_merged, r.row_appended_at,
         CASE WHEN t.log_id = r.log_id THEN r.key END AS key,
         CASE WHEN t.log_id = r.log_id THEN r.payload END AS payload,
         CASE WHEN t.log_id = r.log_id THEN r.event_type END AS event_type,
         CASE WHEN t.log_id = r.log_id THEN r.metadata END AS metadata,
         CASE WHEN t.log_id = r.log_id THEN r.headers END AS headers
    FROM pgcursus.record_rows r
    JOIN pgcursus.topic_definitions t USING (log_id)
    JOIN pgcursus.partition_states p
      ON p.log_id = r.log_id AND p.partition = r.partition AND r."offset" >= p.earliest_offset
   WHERE pgcursus.sql_may_read(t.name, t.auth_policy, t.read_acl) AND EXISTS (SELECT FROM pgcursus.batch_slice_guard)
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
  -- In two parts, so that conditions on appended_at and batch_offset need unpack only rows that were merged.
  FROM (SELECT o.*, o.row_appended_at AS append_time, o.base_offset AS batch_offset FROM retained o WHERE NOT o.is_merged
         UNION ALL
        SELECT m.*, m.appended_at, m."offset" FROM retained m WHERE m.is_merged) r;
