-- Topics and partitions.
--
-- The records of a topic are stored under its log_id. Truncating a topic, or deleting and
-- re-creating it, assigns a new log_id, so both take constant time. Housekeeping deletes the rows
-- of the old log later.

-- Log IDs for topics and key-value buckets. partition_lock_key() has room for 32 bits.
CREATE SEQUENCE pgcursus_internal.log_ids AS bigint MAXVALUE 4294967295;

-- Topics and their configuration; see the view topics. A NULL config is not set on the topic.
CREATE TABLE pgcursus_internal.topic_definitions (
  -- Unchanged by truncation.
  topic_id                  bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  -- Topic name.
  name                      text        COLLATE "C" NOT NULL UNIQUE
                                        CHECK (octet_length(name) BETWEEN 1 AND 249
                                               AND name ~ '^[A-Za-z0-9._=-]+$'
                                               AND name NOT IN ('.', '..', '__consumer_offsets')),
  -- The current log.
  log_id                    bigint      NOT NULL UNIQUE,
  -- Number of partitions.
  partition_count           int         NOT NULL CHECK (partition_count BETWEEN 1 AND 65536),
  -- As requested by the client. Replication itself is done by PostgreSQL.
  replication_factor        int         NOT NULL CHECK (replication_factor >= 1),
  -- Whether CRS2 publishes are deduplicated.
  idempotent                boolean     NOT NULL,
  -- Whether the topic holds event streams.
  event_sourcing            boolean     NOT NULL,
  -- Whether events can be replayed by aggregate.
  aggregate_replay          boolean     NOT NULL,
  -- min.insync.replicas.
  min_in_sync_replicas      int         CHECK (min_in_sync_replicas >= 1),
  -- cleanup.policy. none: Kafka's empty list, which keeps every record.
  cleanup_policy            text        NOT NULL
    CHECK (cleanup_policy IN ('delete', 'compact', 'delete,compact', 'none')),
  -- Retention time unless retention_ms is set. 0: the broker default.
  retention_hours           bigint      NOT NULL CHECK (retention_hours >= 0),
  -- Size limit per partition. -1: unlimited. 0: the broker default, unless
  -- retention_bytes_is_floor.
  retention_bytes           bigint      NOT NULL CHECK (retention_bytes >= -1),
  -- How a partition is chosen when the producer does not specify one.
  partitioner               text        NOT NULL
    CHECK (partitioner IN ('hash_key', 'round_robin', 'murmur2')),
  -- Access policy of the topic.
  auth_policy               text        NOT NULL
    CHECK (auth_policy IN ('open', 'deny_write', 'deny_read', 'acl')),
  -- Principals that may read under the policy acl.
  read_acl                  text[]      NOT NULL DEFAULT '{}',
  -- Principals that may write under the policy acl.
  write_acl                 text[]      NOT NULL DEFAULT '{}',
  -- Incremented when the definition changes.
  revision                  bigint      NOT NULL DEFAULT 1 CHECK (revision >= 1),
  -- Incremented when the topic is truncated.
  lifecycle_epoch           bigint      NOT NULL DEFAULT 1 CHECK (lifecycle_epoch >= 1),
  -- Creation time.
  created_at                timestamptz NOT NULL DEFAULT clock_timestamp(),
  -- retention.ms. -1: unlimited.
  retention_ms              bigint      CHECK (retention_ms >= -1),
  -- max.message.bytes.
  max_batch_bytes           int         CHECK (max_batch_bytes >= 0),
  -- message.timestamp.type is LogAppendTime.
  stamps_on_append          boolean     NOT NULL DEFAULT false,
  -- message.timestamp.after.max.ms. NULL: one hour.
  max_ahead_ms              bigint      CHECK (max_ahead_ms >= 0),
  -- delete.retention.ms. NULL: one day.
  delete_retention_ms       bigint      CHECK (delete_retention_ms >= 0),
  -- segment.ms.
  segment_ms                bigint      CHECK (segment_ms >= 1),
  -- segment.bytes.
  segment_bytes             int         CHECK (segment_bytes >= 14),
  -- segment.jitter.ms.
  segment_jitter_ms         bigint      CHECK (segment_jitter_ms >= 0),
  -- min.compaction.lag.ms.
  min_compaction_lag_ms     bigint      CHECK (min_compaction_lag_ms >= 0),
  -- max.compaction.lag.ms.
  max_compaction_lag_ms     bigint      CHECK (max_compaction_lag_ms >= 1),
  -- min.cleanable.dirty.ratio.
  min_cleanable_dirty_ratio numeric     CHECK (min_cleanable_dirty_ratio BETWEEN 0 AND 1),
  -- message.timestamp.before.max.ms.
  max_behind_ms             bigint      CHECK (max_behind_ms >= 0),
  -- max.decompressed.message.bytes.
  max_record_bytes          int         CHECK (max_record_bytes >= 1),
  -- retention_bytes was set as retention.bytes: retention never shrinks a partition below it, and 0
  -- is a real limit.
  retention_bytes_is_floor  boolean     NOT NULL DEFAULT false,
  -- The topic was created through an interface with Kafka's topic configs, so limits inherited from
  -- the broker have Kafka's meaning (retention_rules()).
  uses_configs              boolean     NOT NULL DEFAULT false,
  -- The principal whose quota it counts against; see charge_principal(). NULL: none.
  created_by                text        COLLATE "C",
  -- cleanup.policy as the client wrote it. NULL: cleanup_policy came from the broker's default.
  cleanup_policy_as_set     text,
  -- message.timestamp.type was set, even if to its default.
  timestamp_type_is_set     boolean     NOT NULL DEFAULT false,
  -- Only `pgcursus import` may append, until its cut-over; see topic_imports.
  is_importing              boolean     NOT NULL DEFAULT false,
  -- pgcursus.storage.format is packed, so SQL cannot read the records. Never changes.
  is_packed                 boolean     NOT NULL DEFAULT false,
  CHECK (NOT is_packed OR (cleanup_policy = 'delete' AND NOT event_sourcing)),
  CHECK (NOT aggregate_replay OR (event_sourcing AND idempotent)),
  CHECK (NOT event_sourcing OR cleanup_policy = 'delete')
);

-- For charge_principal().
CREATE INDEX topic_definitions_created_by ON pgcursus_internal.topic_definitions (created_by)
 WHERE created_by IS NOT NULL;

-- For compact_logs().
CREATE INDEX topic_definitions_compacted ON pgcursus_internal.topic_definitions (log_id)
 WHERE cleanup_policy LIKE '%compact';

-- For wake_listeners(): listen() holds an advisory lock on the hash of the topic name.
CREATE INDEX topic_definitions_listened ON pgcursus_internal.topic_definitions (hashtext(name));

-- The defaults for topics that are created or altered in SQL: the settings of the broker that
-- started last; see store_topic_defaults().
CREATE TABLE pgcursus_internal.topic_defaults (
  id                 boolean PRIMARY KEY DEFAULT true CHECK (id),  -- Limits the table to one row.
  partitions         int     NOT NULL DEFAULT 1,                   -- default_partitions.
  replication_factor int     NOT NULL DEFAULT 3,                   -- default_replication_factor.
  cleanup_policy     text    NOT NULL DEFAULT 'delete'             -- log_cleanup_policy.
);
INSERT INTO pgcursus_internal.topic_defaults DEFAULT VALUES;

-- Topic configs that have no column in topic_definitions; see topic_configs().
CREATE TABLE pgcursus_internal.topic_configs (
  -- The topic.
  topic_id bigint NOT NULL REFERENCES pgcursus_internal.topic_definitions ON DELETE CASCADE,
  -- Config name.
  key      text   COLLATE "C" NOT NULL CHECK (octet_length(key) BETWEEN 1 AND 249),
  -- Config value.
  value    text   NOT NULL,
  PRIMARY KEY (topic_id, key)
);

-- The replicas that a Kafka client has assigned to a partition; see assign_replicas(). They decide
-- where clients connect, not where records are stored.
CREATE TABLE pgcursus_internal.partition_replicas (
  -- The topic.
  topic_id  bigint NOT NULL REFERENCES pgcursus_internal.topic_definitions ON DELETE CASCADE,
  -- Partition number.
  partition int    NOT NULL CHECK (partition BETWEEN 0 AND 65535),
  -- Numeric broker IDs, the preferred leader first.
  replicas  int[]  NOT NULL CHECK (cardinality(replicas) >= 1 AND 0 < ALL (replicas)),
  PRIMARY KEY (topic_id, partition)
);

-- 1 once a synchronous standby has been seen; see has_synchronous_standbys(). A sequence can be set
-- without locks or conflicts.
CREATE SEQUENCE pgcursus_internal.synchronous_standby_seen MINVALUE 0 MAXVALUE 1;

-- Partitions; see the view partitions. Administration and retention write these rows, appends never
-- do.
CREATE TABLE pgcursus_internal.partition_states (
  -- Log ID.
  log_id          bigint NOT NULL,
  -- Partition number.
  partition       int    NOT NULL CHECK (partition BETWEEN 0 AND 65535),
  -- Counts leader elections and truncations. Clients see the sum of this and the current log epoch
  -- (log_epochs).
  leader_epoch    bigint NOT NULL DEFAULT 0 CHECK (leader_epoch >= 0),
  -- The broker elected as leader, if any.
  preferred_broker text   COLLATE "C",
  -- Log start offset.
  earliest_offset bigint NOT NULL DEFAULT 0 CHECK (earliest_offset >= 0),
  -- A lower bound of the log end offset, raised whenever batches are removed. Use partition_tail()
  -- for the current value.
  end_offset      bigint NOT NULL DEFAULT 0 CHECK (end_offset >= 0),
  -- Leader epoch at which truncate_topic() started this log, or 0. All earlier epochs end at offset
  -- 0.
  first_epoch     int    NOT NULL DEFAULT 0,
  PRIMARY KEY (log_id, partition)
);

-- The topics that `pgcursus import` has created (docs/guides/migrating-from-kafka.md).
CREATE TABLE pgcursus_internal.topic_imports (
  -- The topic.
  topic_id        bigint PRIMARY KEY REFERENCES pgcursus_internal.topic_definitions ON DELETE CASCADE,
  -- Cluster ID of the source.
  source_cluster  text   NOT NULL,
  -- The source's configs when they were last copied, by name.
  source_configs  jsonb  NOT NULL DEFAULT '{}',
  -- The reason for each of them that was rejected, by name.
  dropped_configs jsonb  NOT NULL DEFAULT '{}'
);

-- What an import knows about each source partition. Its position is the log end offset, so that it
-- commits with the records. The other columns reveal a source that was re-created or truncated.
CREATE TABLE pgcursus_internal.partition_imports (
  -- The topic.
  topic_id       bigint NOT NULL REFERENCES pgcursus_internal.topic_imports ON DELETE CASCADE,
  -- Partition number.
  partition      int    NOT NULL,
  -- The greatest log start offset of the source so far.
  source_start   bigint NOT NULL DEFAULT 0,
  -- Offset of the last imported record.
  last_offset    bigint,
  -- Hash of that record, computed by the client.
  last_digest    bigint,
  -- Log end offset at the cut-over.
  cut_over_offset bigint,
  PRIMARY KEY (topic_id, partition)
) WITH (fillfactor = 50);

-- The committed offsets that an import has last copied, until its cut-over; see
-- import_group_offsets().
CREATE TABLE pgcursus_internal.offset_imports (
  -- The topic.
  topic_id    bigint NOT NULL REFERENCES pgcursus_internal.topic_imports ON DELETE CASCADE,
  -- Partition number.
  partition   int    NOT NULL,
  -- Group name.
  group_name  text   COLLATE "C" NOT NULL,
  -- The committed offset.
  next_offset bigint NOT NULL,
  -- Its metadata.
  metadata    text,
  PRIMARY KEY (topic_id, partition, group_name)
);

-- Logs of deleted or truncated topics, until housekeeping has deleted their rows. The progress
-- columns keep a step from rescanning rows that an earlier step deleted.
CREATE TABLE pgcursus_internal.removed_logs (
  -- Log ID.
  log_id          bigint      NOT NULL PRIMARY KEY,
  -- When the topic was deleted or truncated.
  removed_at      timestamptz NOT NULL DEFAULT clock_timestamp(),
  -- Progress: the kind of rows being deleted.
  stage           text        NOT NULL DEFAULT 'records'
                              CHECK (stage IN ('records', 'versions', 'snapshots', 'delayed', 'states')),
  -- Number of partitions.
  partition_count int         NOT NULL CHECK (partition_count >= 0),
  -- Progress: partition.
  partition       int         NOT NULL DEFAULT 0,
  -- Progress: offset, stream version or ID of a delayed record.
  position        bigint      NOT NULL DEFAULT 0,
  -- Progress: stream key.
  stream_key      bytea       NOT NULL DEFAULT ''
) WITH (vacuum_truncate = off);

-- Deleting a topic must work on a full disk, where a table cannot be extended. Allocate the first
-- page now; vacuum_truncate = off keeps it.
INSERT INTO pgcursus_internal.removed_logs (log_id, partition_count) VALUES (-1, 0);
DELETE FROM pgcursus_internal.removed_logs WHERE log_id = -1;

-- The number of topic deletions and truncations as of the reader's snapshot. If it differs from
-- latest_log_removal, the snapshot may show a removed log; see check_log_not_removed().
CREATE TABLE pgcursus_internal.log_removals (
  id    boolean PRIMARY KEY DEFAULT true CHECK (id),  -- Limits the table to one row.
  total bigint  NOT NULL DEFAULT 0                    -- Deletions and truncations so far.
);
INSERT INTO pgcursus_internal.log_removals DEFAULT VALUES;

-- The current value of log_removals.total, visible from any snapshot.
CREATE SEQUENCE pgcursus_internal.latest_log_removal;
