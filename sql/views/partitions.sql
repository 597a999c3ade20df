-- partitions: every partition of every topic with its bounds.
--
-- end_offset is the offset of the next record; stable_offset is where read_committed readers stop.
-- records_bound is the span of offsets: an upper bound of the number of records.
--
-- Columns:
--   topic             its name
--   partition         from 0 on
--   earliest_offset   that of the first record that is kept
--   end_offset        that of the next record
--   stable_offset     where readers of committed records stop
--   records_bound     how many records it holds at most
--   last_appended_at  when the last record came
--   leader_epoch      rises with each election, and after a crash, failover or restore
--   preferred_node    the node that clients are sent to; NULL: any
--   log_id            the topic's
--   high_watermark    where consumers stop: end_offset, unless a synchronous standby may lack the last records
CREATE OR REPLACE VIEW pgcursus.partitions AS
SELECT t.name AS topic,
       p.partition,
       p.earliest_offset,
       bounds.end_offset,
       coalesce(undecided.first_offset, bounds.end_offset) AS stable_offset,
       bounds.end_offset - p.earliest_offset AS records_bound,
       last_batch.appended_at AS last_appended_at,
       (SELECT max(e.epoch) FROM pgcursus.log_epochs e) + p.leader_epoch AS leader_epoch,
       p.preferred_node,
       p.log_id,
       pgcursus.high_watermark(p.log_id, p.partition) AS high_watermark
  FROM pgcursus.topic_definitions t
  JOIN pgcursus.partition_states p USING (log_id)
  LEFT JOIN LATERAL (
    SELECT b.appended_at + coalesce(b.append_delays[b.record_count], 0) * interval '1 microsecond' AS appended_at
      FROM pgcursus.record_batches b
     WHERE b.log_id = p.log_id AND b.partition = p.partition
     ORDER BY b.base_offset DESC
     LIMIT 1) last_batch ON true
  LEFT JOIN LATERAL (
    SELECT x.first_offset
      FROM pgcursus.transaction_partitions x
     WHERE x.log_id = p.log_id AND x.partition = p.partition AND NOT x.resolved
       AND x.first_offset >= coalesce((SELECT f.stable_offset
                                         FROM pgcursus.stable_floors f
                                        WHERE f.log_id = p.log_id AND f.partition = p.partition
                                        ORDER BY f.stable_offset DESC
                                        LIMIT 1), 0)
     ORDER BY x.first_offset
     LIMIT 1) undecided ON true
 CROSS JOIN LATERAL pgcursus.partition_end(p.log_id, p.partition) AS bounds (end_offset)
 WHERE EXISTS (SELECT FROM pgcursus.batch_slice_guard);
