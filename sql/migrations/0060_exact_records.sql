-- Compaction now treats an empty key as a key. Its index does not contain such records, so it is rebuilt.
DELETE FROM pgcursus.latest_keys;
DELETE FROM pgcursus.latest_producers;
UPDATE pgcursus.log_segments SET keyed_bytes = 0 WHERE keyed_bytes <> 0;
UPDATE pgcursus.log_upkeep u
   SET (indexed_offset, keyed_bytes, latest_bytes, pass_offset, pass_end, deleted_since, pass_deleted_since) =
       (p.earliest_offset, 0, 0, NULL, NULL, NULL, NULL)
  FROM pgcursus.partition_states p
 WHERE (p.log_id, p.partition) = (u.log_id, u.partition) AND u.indexed_offset IS NOT NULL;

-- Dead letters pass through staged_records, and keep every field of the original record.
ALTER TABLE pgcursus.staged_records
  ADD COLUMN schema_version    bigint,
  ADD COLUMN aggregate_version bigint,
  ADD COLUMN event_id          text,
  ADD COLUMN payload_digest    text;
