-- every_partition: the view partitions, including the rows that the role may not see.
CREATE OR REPLACE VIEW pgcursus_internal.every_partition AS
SELECT t.name AS topic,
       p.partition,
       p.earliest_offset,
       bounds.end_offset,
       coalesce(undecided.first_offset, bounds.end_offset) AS stable_offset,
       bounds.end_offset - p.earliest_offset AS records_upper_bound,
       last_batch.appended_at AS last_appended_at,
       (SELECT max(e.epoch) FROM pgcursus_internal.log_epochs e) + p.leader_epoch AS leader_epoch,
       p.preferred_broker,
       p.log_id,
       pgcursus_internal.high_watermark(p.log_id, p.partition) AS high_watermark
  FROM pgcursus_internal.topic_definitions t
  JOIN pgcursus_internal.partition_states p USING (log_id)
  LEFT JOIN LATERAL (
    SELECT b.appended_at + coalesce(b.append_delays[b.record_count], 0) * interval '1 microsecond' AS appended_at
      FROM pgcursus_internal.record_batches b
     WHERE b.log_id = p.log_id AND b.partition = p.partition
     ORDER BY b.base_offset DESC
     LIMIT 1) last_batch ON true
  LEFT JOIN LATERAL (
    SELECT x.first_offset
      FROM pgcursus_internal.transaction_partitions x
     WHERE x.log_id = p.log_id AND x.partition = p.partition AND NOT x.resolved
       AND x.first_offset >= coalesce((SELECT f.stable_offset
                                         FROM pgcursus_internal.stable_offset_floors f
                                        WHERE f.log_id = p.log_id AND f.partition = p.partition
                                        ORDER BY f.stable_offset DESC
                                        LIMIT 1), 0)
     ORDER BY x.first_offset
     LIMIT 1) undecided ON true
 CROSS JOIN LATERAL pgcursus_internal.partition_end(p.log_id, p.partition) AS bounds (end_offset)
 WHERE EXISTS (SELECT FROM pgcursus_internal.batch_storage_guard);
