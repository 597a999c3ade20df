-- Every write from SQL needs these two defaults, and already reads cluster_settings; see open_topic().

ALTER TABLE pgcursus_internal.cluster_settings
  ADD COLUMN max_batch_bytes      int,
  ADD COLUMN min_in_sync_replicas int NOT NULL DEFAULT 1;
COMMENT ON COLUMN pgcursus_internal.cluster_settings.max_batch_bytes IS
  'The brokers'' message_max_bytes, for records from SQL if the topic has no max.message.bytes. NULL or -1: no limit.';
COMMENT ON COLUMN pgcursus_internal.cluster_settings.min_in_sync_replicas IS 'Likewise, the brokers'' min_insync_replicas.';

UPDATE pgcursus_internal.cluster_settings
   SET (max_batch_bytes, min_in_sync_replicas) = (d.max_batch_bytes, d.min_in_sync_replicas)
  FROM pgcursus_internal.topic_defaults d;
ALTER TABLE pgcursus_internal.topic_defaults DROP COLUMN max_batch_bytes, DROP COLUMN min_in_sync_replicas;
