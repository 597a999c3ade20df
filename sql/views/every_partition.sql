-- every_partition: the view partitions, including the rows that the role may not see.
CREATE OR REPLACE VIEW pgcursus_internal.every_partition AS
SELECT t.name AS topic,
       p.partition,
       p.log_start_offset AS earliest_offset,
       p.end_offset,
       p.stable_offset,
       p.end_offset - p.log_start_offset AS records_upper_bound,
       p.last_appended_at,
       (SELECT max(e.epoch) FROM pgcursus_internal.log_epochs e) + p.leader_epoch AS leader_epoch,
       p.preferred_broker,
       p.log_id,
       p.high_watermark,
       p.earliest_offset AS local_start_offset,
       p.remote_end_offset,
       p.remote_bytes
  FROM pgcursus_internal.topic_definitions t
  JOIN pgcursus_internal.current_log_ends p USING (log_id)
 WHERE EXISTS (SELECT FROM pgcursus_internal.batch_storage_guard);
