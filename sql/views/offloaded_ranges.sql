-- offloaded_ranges: the offsets that are only in remote storage, in the partitions that the role may read.
--
-- Internal; used by the view records. end_offset is excluded.
CREATE OR REPLACE VIEW pgcursus_internal.offloaded_ranges WITH (security_barrier) AS
SELECT t.name AS topic, p.partition, p.remote_start_offset AS start_offset, p.earliest_offset AS end_offset
  FROM pgcursus_internal.topic_definitions t
  JOIN pgcursus_internal.partition_states p USING (log_id)
 WHERE t.is_tiered AND p.remote_start_offset IS NOT NULL AND pgcursus_internal.is_authorized(current_user, 'fetch', 'topic', t.name);
