-- partitions: the partitions of all topics, with their offsets.
--
-- Columns:
--   topic                topic name
--   partition            partition number, from 0
--   earliest_offset      log start offset
--   end_offset           log end offset: the offset of the next record
--   stable_offset        last stable offset, where read_committed consumers stop
--   records_upper_bound  end_offset - earliest_offset, an upper bound on the number of records
--   last_appended_at     time of the last append
--   leader_epoch         incremented by each leader election, and by each restart, failover and restore of PostgreSQL
--   preferred_broker     the broker that clients are directed to; NULL: any
--   log_id               internal ID of the topic's log
--   high_watermark       where consumers stop: end_offset, unless a synchronous standby may lack the last records
--   local_start_offset   the first offset in PostgreSQL; earlier records are only in remote storage
--   remote_end_offset    the records below this offset have been uploaded; NULL: remote storage has none
--   remote_bytes         size of the partition's files in remote storage
CREATE OR REPLACE VIEW pgcursus.partitions WITH (security_barrier) AS
SELECT v.*
  FROM pgcursus_internal.every_partition v
 WHERE pgcursus_internal.is_authorized(current_user, 'inspect_topic', 'topic', v.topic);
