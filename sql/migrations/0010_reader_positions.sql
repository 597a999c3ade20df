-- Positions that readers have lost, the order of the outbox and direct appends, the sequence numbers of removed
-- batches, the removal of transaction markers, and topic IDs that a restore cannot repeat.

LOCK TABLE pgcursus_internal.group_definitions, pgcursus_internal.topic_definitions,
           pgcursus_internal.transaction_partitions, pgcursus_internal.producer_states,
           pgcursus_internal.outbox_records;

-- Committed offsets and start offsets of queues that have expired or were deleted while their log still exists.
-- consume() and take() report them instead of starting again. A row has no effect once the group has another position.
CREATE TABLE pgcursus_internal.lost_offsets (
  log_id      bigint      NOT NULL,  -- Log ID.
  partition   int         NOT NULL,  -- Partition number.
  group_name  text        COLLATE "C" NOT NULL,  -- Group name. The row is deleted with the group's tombstone.
  next_offset bigint      NOT NULL,  -- The last committed offset.
  lost_at     timestamptz NOT NULL DEFAULT clock_timestamp(),  -- When it was removed.
  PRIMARY KEY (log_id, partition, group_name)
);
CREATE INDEX lost_offsets_group ON pgcursus_internal.lost_offsets (group_name, log_id);

UPDATE pgcursus_internal.group_definitions SET kept_until = 'infinity' WHERE registered AND registered_in_sql;

ALTER TABLE pgcursus_internal.group_definitions ADD COLUMN has_lost_topic boolean NOT NULL DEFAULT false;
COMMENT ON COLUMN pgcursus_internal.group_definitions.has_lost_topic IS
  'A topic of the subscription was deleted, so register_group() accepts another subscription.';

-- For trim_group_tombstones().
DROP INDEX pgcursus_internal.group_definitions_tombstones;
CREATE INDEX group_definitions_tombstones ON pgcursus_internal.group_definitions (registered_in_sql, registered_at)
 WHERE NOT registered;

-- For flush_outbox().
CREATE INDEX outbox_records_partition ON pgcursus_internal.outbox_records (log_id, partition, id);

-- Outbox records that the relay could not mark as held, because flush_outbox() had locked them or an idempotency key.
-- That transaction may still roll back. They count as held until relay_held_records() has the partition's lock.
CREATE TABLE pgcursus_internal.skipped_outbox_records (
  log_id    bigint NOT NULL,  -- Log ID.
  partition int    NOT NULL,  -- Partition number.
  id        bigint NOT NULL,  -- See outbox_records.
  PRIMARY KEY (log_id, partition, id)
) WITH (vacuum_truncate = off);

DROP FUNCTION IF EXISTS pgcursus_internal.lock_outbox_records();
DROP FUNCTION IF EXISTS pgcursus_internal.lagging_partitions(bigint, bigint, int);
DROP FUNCTION IF EXISTS pgcursus_internal.abandon_log(pgcursus_internal.topic_definitions);
DROP FUNCTION IF EXISTS pgcursus_internal.retire_groups(text);

-- Consecutive sequence numbers of an idempotent producer whose records have consecutive offsets.
CREATE TYPE pgcursus_internal.sequence_run AS (
  producer_epoch bigint,
  sequences      int8range,
  shift          bigint      -- A record's offset minus its sequence number.
);

-- The deduplication state of a row of record_batches; see store_producer_states().
CREATE TYPE pgcursus_internal.producer_batch AS (
  log_id         bigint,
  partition      int,
  producer_id    text,
  producer_epoch bigint,
  first_sequence bigint,
  last_sequence  bigint,
  last_offset    bigint
);

ALTER TABLE pgcursus_internal.producer_states ADD COLUMN removed_runs pgcursus_internal.sequence_run[];
COMMENT ON COLUMN pgcursus_internal.producer_states.removed_runs IS
  'The offsets of at least its last five removed batches; see latest_sequence_runs().';

-- These get the trailing argument _follows_failure.
DROP FUNCTION IF EXISTS pgcursus_internal.append;
DROP FUNCTION IF EXISTS pgcursus_internal.append_in_transaction;

ALTER TABLE pgcursus_internal.transaction_partitions ADD COLUMN emptied_at timestamptz;
COMMENT ON COLUMN pgcursus_internal.transaction_partitions.emptied_at IS
  'When compaction found that only the marker is left; see compact_markers().';

COMMENT ON COLUMN pgcursus_internal.transaction_partitions.marker_offset IS
  'Offset of its marker. -1: the log or the marker was removed.';

-- Existing topics keep their IDs.
ALTER TABLE pgcursus_internal.topic_definitions ADD COLUMN log_salt int NOT NULL DEFAULT 0 CHECK (log_salt >= 0);
ALTER TABLE pgcursus_internal.topic_definitions
  ALTER COLUMN log_salt SET DEFAULT (hashtext(gen_random_uuid()::text) & 2147483647);
COMMENT ON COLUMN pgcursus_internal.topic_definitions.log_salt IS
  'A random number that is chosen with log_id; see salted_log_id().';

-- Event streams are kept until the topic says otherwise.
UPDATE pgcursus_internal.topic_definitions SET retention_ms = -1
 WHERE event_sourcing AND retention_ms IS NULL AND retention_hours = 0;

-- Repairs the index entries of events whose row was cut by DeleteRecords. Only a partition's first row can be one.
-- Then deletes the entries of removed events, as unindex_events() does from now on.
UPDATE pgcursus_internal.stream_versions v
   SET base_offset = b.base_offset
  FROM pgcursus_internal.topic_definitions t
  JOIN pgcursus_internal.partition_states p USING (log_id)
  JOIN pgcursus_internal.record_batches b
    ON b.log_id = p.log_id AND b.partition = p.partition AND b.base_offset = p.earliest_offset
 CROSS JOIN LATERAL unnest(b.keys, b.aggregate_versions) AS e (key, version)
 WHERE t.event_sourcing AND v.log_id = b.log_id AND v.version = e.version
   AND v.stream_key = CASE WHEN octet_length(e.key) < 1000 THEN e.key ELSE substr(e.key, 1, 968) || sha256(e.key) END
   AND v.partition = b.partition AND v.base_offset < b.base_offset AND v.record_offset >= b.base_offset;
DELETE FROM pgcursus_internal.stream_versions v
 USING pgcursus_internal.partition_states p
 WHERE p.log_id = v.log_id AND p.partition = v.partition AND v.record_offset < p.earliest_offset
   AND EXISTS (SELECT FROM pgcursus_internal.stream_versions n
                WHERE n.log_id = v.log_id AND n.stream_key = v.stream_key AND n.version > v.version);
COMMENT ON COLUMN pgcursus_internal.stream_versions.base_offset IS
  'Base offset of the record''s batch. cut_batch() updates it; these topics are never compacted or merged.';
COMMENT ON TABLE pgcursus_internal.stream_versions IS
  'The index of event streams: the record for each retained version of each stream; see the view streams. The primary key '
  'is the optimistic concurrency check. The last row outlives retention, so a stream keeps its version and its partition.';
