-- Retention and compaction (docs/guides/topics.md).
--
-- Both work on virtual segments: offset ranges that start and end on batch boundaries. Appends do
-- not maintain them. Housekeeping scans each batch once and closes a segment where Kafka would roll
-- a file. The batches after the last closed segment form the active segment.
--
-- A transaction that changes a partition's rows in these tables holds the lock on its row in
-- partition_states. Retention and compaction never wait for that lock. Removing a log deletes that
-- row first, so no rows are left behind.

-- Closed virtual segments.
CREATE TABLE pgcursus_internal.log_segments (
  log_id            bigint      NOT NULL,            -- Log ID.
  partition         int         NOT NULL,            -- Partition number.
  base_offset       bigint      NOT NULL,            -- First offset.
  end_offset        bigint      NOT NULL,            -- Base offset of the next segment.
  byte_count        bigint      NOT NULL,            -- Size of the stored payloads and keys.
  keyed_bytes       bigint      NOT NULL DEFAULT 0,  -- The part that compaction may ever remove.
  last_appended_at  timestamptz NOT NULL,            -- Append time of the last batch.
  -- How far the greatest record timestamp is ahead of last_appended_at.
  timestamp_lead_ms bigint      NOT NULL DEFAULT 0,
  -- When last_appended_at was found to be in the future (record_clock_step()).
  ahead_since       timestamptz,
  PRIMARY KEY (log_id, partition, base_offset),
  CHECK (base_offset < end_offset)
);

-- The cleaner state of each partition: its active segment and the progress of retention and
-- compaction.
CREATE TABLE pgcursus_internal.cleaner_states (
  log_id             bigint  NOT NULL,            -- Log ID.
  partition          int     NOT NULL,            -- Partition number.
  active_base        bigint  NOT NULL,            -- Base offset of the active segment.
  measured_offset    bigint  NOT NULL,            -- Batches below this offset belong to a segment.
  active_bytes       bigint  NOT NULL DEFAULT 0,  -- Measured size of the active segment.
  -- Append time of its first batch. NULL: it is empty.
  active_since       timestamptz,
  last_appended_at   timestamptz,                 -- Append time of the last measured batch.
  closed_bytes       bigint  NOT NULL DEFAULT 0,  -- Sum of log_segments.byte_count.
  removed_offset     bigint  NOT NULL,            -- No batch is stored below this offset.
  -- latest_keys and latest_producers cover the batches below this offset. NULL: compaction has not
  -- started.
  indexed_offset     bigint,
  keyed_bytes        bigint  NOT NULL DEFAULT 0,  -- Sum of log_segments.keyed_bytes.
  latest_bytes       bigint  NOT NULL DEFAULT 0,  -- Sum of latest_keys.byte_count.
  -- Progress of the compaction pass. NULL: none is running.
  pass_offset        bigint,
  pass_end           bigint,                      -- Offset at which the pass ends.
  -- Whether the partition has a keyed record that compaction never removes. If so, tombstones are
  -- kept too.
  keeps_keys         boolean NOT NULL DEFAULT false,
  -- Oldest latest_keys.deleted_at of a tombstone that can still be removed.
  deleted_since      timestamptz,
  pass_deleted_since timestamptz,                 -- The same for the running pass.
  timestamp_lead_ms  bigint  NOT NULL DEFAULT 0,  -- As in log_segments, for the active segment.
  cleaned_offset     bigint  NOT NULL DEFAULT 0,  -- First dirty offset.
  -- deleted_at of a tombstone that is kept because it is the last record of the partition.
  last_deleted_at    timestamptz,
  PRIMARY KEY (log_id, partition),
  CHECK (active_base <= measured_offset),
  CHECK ((pass_offset IS NULL) = (pass_end IS NULL))
) WITH (fillfactor = 50, vacuum_truncate = off);

-- The offset map of compaction: the latest record of each key in the closed segments.
CREATE TABLE pgcursus_internal.latest_keys (
  log_id        bigint NOT NULL,  -- Log ID.
  partition     int    NOT NULL,  -- Partition number.
  byte_count    int    NOT NULL,  -- Size of the record.
  record_offset bigint NOT NULL,  -- Offset of the record.
  record_key    bytea  NOT NULL,  -- The key, shortened by short_key().
  -- When the record was found to be a tombstone. NULL: it is not one.
  deleted_at    timestamptz,
  PRIMARY KEY (log_id, partition, record_key)
) WITH (fillfactor = 80);

-- For compaction: the latest record of each producer in the closed segments.
CREATE TABLE pgcursus_internal.latest_producers (
  log_id        bigint NOT NULL,  -- Log ID.
  partition     int    NOT NULL,  -- Partition number.
  byte_count    int    NOT NULL,  -- Size of the record.
  record_offset bigint NOT NULL,  -- Offset of the record.
  producer_key  bytea  NOT NULL,  -- The producer ID, shortened by short_key().
  record_key    bytea,            -- NULL: the record has no key or is exempt from compaction.
  PRIMARY KEY (log_id, partition, producer_key)
) WITH (fillfactor = 80);

-- When retention must next check each partition, so that idle partitions cost nothing.
--
-- A partition that is being written is always due. Once it is idle, retention replaces its row with
-- the time at which a segment must be rolled or deleted, if any. Anything that brings that time
-- forward, such as the next append, inserts a row with schedule_retention(). Only retention deletes
-- rows, and only those that it read together with the partition, so no entry is lost and no writer
-- waits.
CREATE TABLE pgcursus_internal.retention_schedule (
  log_id    bigint      NOT NULL,  -- Log ID.
  partition int         NOT NULL,  -- Partition number.
  due_at    timestamptz NOT NULL,  -- -infinity: always due.
  PRIMARY KEY (log_id, partition, due_at)
) WITH (vacuum_truncate = off);
CREATE INDEX retention_schedule_due ON pgcursus_internal.retention_schedule (due_at, log_id, partition);

-- DeleteRecords inserts into these tables and must work on a full disk. Allocate their first pages,
-- as for removed_logs.
INSERT INTO pgcursus_internal.cleaner_states
       (log_id, partition, active_base, measured_offset, removed_offset)
VALUES (-1, 0, 0, 0, 0);
INSERT INTO pgcursus_internal.retention_schedule (log_id, partition, due_at) VALUES (-1, 0, 'infinity');
DELETE FROM pgcursus_internal.cleaner_states WHERE log_id = -1;
DELETE FROM pgcursus_internal.retention_schedule WHERE log_id = -1;

-- Where each housekeeping task that iterates over partitions resumes.
CREATE TABLE pgcursus_internal.housekeeping_progress (
  -- Task name.
  task               text        NOT NULL PRIMARY KEY,
  -- Log at which the next step starts.
  log_id             bigint      NOT NULL DEFAULT 0,
  -- Partition at which the next step starts.
  partition          int         NOT NULL DEFAULT 0,
  -- Retention: position in retention_schedule. NULL during a review, which visits every partition
  -- and rebuilds the schedule.
  due_at             timestamptz DEFAULT '-infinity',
  -- Retention: time of the last review.
  reviewed_at        timestamptz,
  -- Retention: the broker limits that the schedule is based on.
  reviewed_limits    bigint[],
  -- Rotation: virtual transaction IDs that blocked the last lock_storage_guard().
  guard_holders      text[],
  -- Rotation: when lock_storage_guard() last timed out.
  guard_timed_out_at timestamptz,
  -- Rotation: when enlarging disk_reserve last failed.
  reserve_failed_at  timestamptz
);
INSERT INTO pgcursus_internal.housekeeping_progress (task)
VALUES ('retention'), ('compaction'), ('producers'), ('storage_tables');
