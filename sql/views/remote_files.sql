-- remote_files: the Parquet files that hold the history of tiered topics.
--
-- The files of a partition cover its offsets from the log start offset up to partitions.remote_end_offset, without gaps or
-- overlaps. The bucket also has other files, which a query must not read. Topics that the role may not read are omitted.
--
-- Columns:
--   topic             topic name
--   partition         partition number, from 0
--   url               s3:// address of the file
--   start_offset      first valid offset; the file may also have earlier records, which have been deleted
--   end_offset        the offset after its last record
--   bytes             size of the file
--   last_appended_at  time when its last record was appended
CREATE OR REPLACE VIEW pgcursus.remote_files WITH (security_barrier) AS
SELECT t.name AS topic,
       o.partition,
       (SELECT s.url FROM pgcursus_internal.remote_store s) || '/' || o.key AS url,
       greatest(o.base_offset, p.log_start_offset) AS start_offset,
       o.end_offset,
       o.size AS bytes,
       o.last_appended_at
  FROM pgcursus_internal.topic_definitions t
  JOIN pgcursus_internal.partition_states p USING (log_id)
  JOIN pgcursus_internal.remote_objects o USING (log_id, partition)
 WHERE o.state = 'stored' AND pgcursus_internal.is_authorized(current_user, 'fetch', 'topic', t.name);
