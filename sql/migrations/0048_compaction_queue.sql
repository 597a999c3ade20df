-- The partitions in which compaction has unfinished work. compact_logs() gives them turns.
CREATE TABLE pgcursus_internal.compaction_queue (
  log_id        bigint NOT NULL,  -- Log ID.
  partition     int    NOT NULL,  -- Partition number.
  -- The log end offset when the partition was added. Segments that begin there or later wait for the next pass.
  end_offset    bigint NOT NULL,
  backlog_bytes bigint NOT NULL,  -- compaction_backlog() at the last review.
  PRIMARY KEY (log_id, partition)
) WITH (vacuum_truncate = off);

COMMENT ON COLUMN pgcursus_internal.housekeeping_progress.due_at IS
  'Retention: position in retention_schedule. NULL during a review, which visits every partition and rebuilds the schedule. '
  'Compaction: when the next review is due; -infinity during a review.';

-- Their arguments or results change.
DROP FUNCTION IF EXISTS
  pgcursus_internal.compact_logs, pgcursus_internal.compact_partition, pgcursus_internal.run_housekeeping_task,
  pgcursus_internal.topic_size_stats;
