-- The log: record batches, the storage tables that hold them, idempotent producer state, leader
-- epochs and high watermarks.

-- Records, one row per batch; see the view records. The storage tables inherit from this table, so
-- a query on it sees every record. The table itself holds only batches that outlived their storage
-- table.
--
-- Each array has one element per record. A NULL array means that no record has the field, unless
-- the column says otherwise. Appends only insert; compaction rewrites rows and retention deletes
-- them.
--
-- This is the hot path, so there are two indexes, no foreign keys and no CHECK constraints, which
-- PostgreSQL parses again for every INSERT. append() validates instead. Fixed-width NOT NULL
-- columns come first, so that their offsets in the tuple are constant.
CREATE TABLE pgcursus_internal.record_batches (
  log_id             bigint      NOT NULL,         -- Log ID.
  base_offset        bigint      NOT NULL,         -- First offset of the batch.
  last_offset        bigint      NOT NULL,         -- Last offset of the batch.
  appended_at        timestamptz NOT NULL,         -- Log append time.
  partition          int         NOT NULL,         -- Partition number.
  record_count       int         NOT NULL,         -- Number of records.
  -- The sum of record_size() over the records, or the length of packed.
  byte_count         int         NOT NULL,
  kind               smallint    NOT NULL,         -- 0 data, 1 commit marker, 2 abort marker.
  idempotent         boolean     NOT NULL,         -- Whether the producer columns are deduplication state.
  producer_epoch     bigint,                       -- Producer epoch.
  first_sequence     bigint,                       -- Sequence number of the first record.
  last_sequence      bigint,                       -- Sequence number of the last record.
  -- See transaction_states. NULL: not transactional, or a marker from skip_to_offset().
  transaction_id     bigint,
  producer_id        text        COLLATE "C",      -- Producer ID.
  payloads           bytea[]     COMPRESSION lz4,  -- Values. A NULL element is a tombstone. NULL only in a packed row.
  keys               bytea[]     COMPRESSION lz4,  -- Keys.
  timestamps         bigint[]    COMPRESSION lz4,  -- Record timestamps in Unix milliseconds.
  offset_deltas      int[]       COMPRESSION lz4,  -- Relative to base_offset. NULL: 0, 1, 2 ...
  -- Sequence numbers. NULL: consecutive if last_sequence - first_sequence = record_count - 1, otherwise first_sequence
  -- for every record.
  sequences          bigint[]    COMPRESSION lz4,
  producer_ids       text[]      COMPRESSION lz4,  -- NULL: producer_id for every record.
  producer_epochs    bigint[]    COMPRESSION lz4,  -- NULL: producer_epoch for every record.
  event_types        text[]      COMPRESSION lz4,  -- Event types.
  schema_versions    bigint[]    COMPRESSION lz4,  -- Event schema versions.
  aggregate_versions bigint[]    COMPRESSION lz4,  -- Versions within event streams.
  event_ids          text[]      COMPRESSION lz4,  -- Event IDs.
  payload_digests    text[]      COMPRESSION lz4,  -- Payload digests.
  metadata           text[]      COMPRESSION lz4,  -- Event metadata.
  -- Headers as header_block() encodes them: a count, then each key and value with its length. Numbers are big-endian
  -- int32; a NULL value has length -1.
  headers            bytea[]     COMPRESSION lz4,
  max_timestamp      bigint,                       -- Greatest record timestamp, in Unix milliseconds.
  -- Running maximum of max_timestamp over the batches that start in the same range of 65536 offsets. Lookups by
  -- timestamp use it to skip whole ranges.
  peak_timestamp     bigint,
  -- In a row built by merge_batches(): microseconds between appended_at and the append of each record. Brokers use it
  -- to restore the original batches.
  append_delays      bigint[]    COMPRESSION lz4,
  -- The codec with which Kafka consumers receive the batch: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd. NULL: not from a
  -- Kafka producer; the topic's current compression.type applies.
  compression        smallint,
  -- Only in a packed topic: the records in Kafka's format, compressed with that codec. Such a row has no arrays but
  -- timestamps and timestamp_starts, and its offsets have no gaps.
  packed             bytea,
  packed_timestamp   bigint,                       -- The base of the timestamp deltas in packed.
  packed_skip        int,                          -- Removed records at the start of packed.
  -- In a packed row, timestamps has one element per run of equal timestamps, and this is the offset of each run,
  -- relative to base_offset.
  timestamp_starts   int[]       COMPRESSION lz4,
  -- The sum of byte_count over the appends to the partition, up to this row.
  end_position       bigint,
  -- Dropped by migration 59.
  counts_all_columns boolean     NOT NULL DEFAULT true,
  PRIMARY KEY (log_id, partition, base_offset)
) WITH (autovacuum_freeze_min_age = 0, toast.autovacuum_freeze_min_age = 0);
ALTER TABLE pgcursus_internal.record_batches ALTER packed SET STORAGE EXTERNAL;

-- The live state of idempotent producers.
CREATE INDEX record_batches_producer
    ON pgcursus_internal.record_batches (log_id, partition, producer_id, producer_epoch, last_sequence)
 WHERE idempotent;

-- The state of the storage tables: record_batches itself and record_batches_1 to record_batches_8. DELETE and VACUUM
-- cost more than the INSERT did, while TRUNCATE is almost free and returns the space. So the tables are filled and
-- truncated in turn; see maintain_storage_tables().
CREATE TABLE pgcursus_internal.storage_tables (
  -- N in record_batches_N. 0 is record_batches itself, which receives moved rows but no appends.
  table_number           int         PRIMARY KEY,
  -- In order: empty; newest (receives appends); closed (can receive moved rows); moving (retained rows are being moved
  -- out); expired (producer and transaction state is being saved); released (waiting for TRUNCATE).
  state                  text        COLLATE "C" NOT NULL DEFAULT 'empty' CHECK (state IN ('empty', 'newest', 'closed',
                                     'moving', 'expired', 'released')),
  opened_at              timestamptz,                               -- When it ceased to be empty.
  closed_at              timestamptz,                               -- When it was closed.
  -- The space of its rows, including those that were deleted individually.
  byte_count             bigint      NOT NULL DEFAULT 0,
  due_at                 timestamptz NOT NULL DEFAULT 'infinity',   -- When its next step is due.
  -- The space that its retained rows would need after a move. NULL: it has never been measured.
  needed_bytes           bigint,
  needed_since           timestamptz,                               -- When its rows last changed.
  log_id                 bigint      NOT NULL DEFAULT 0,            -- Progress: the next log.
  partition              int         NOT NULL DEFAULT -1,           -- Progress: the next partition.
  page                   bigint      NOT NULL DEFAULT 0,            -- Progress: heap page.
  kept_since             timestamptz,                               -- Since when truncation has been blocked.
  released_xid           bigint,                                    -- A transaction ID (xid8) later than the release.
  released_at            timestamptz,                               -- A time later than the release.
  -- A transaction ID (xid8) from the start of the current period of a move or a row deletion; see may_delete_batches().
  move_xid               bigint,
  move_checked_at        timestamptz,                               -- When that period began.
  move_until             timestamptz,                               -- When it ends.
  -- The work in progress on a newest or closed table: retain (a retention pass), assess, measure or erase. NULL: none.
  step                   text        CHECK (step IN ('retain', 'assess', 'measure', 'erase')),
  step_began_at          timestamptz,                               -- When the last assessment or row deletion began.
  next_offset            bigint      NOT NULL DEFAULT 0,            -- Progress: the next offset.
  -- The last assessment found a row at or above the log start offset.
  has_retained_rows      boolean     NOT NULL DEFAULT false,
  has_removed_rows       boolean     NOT NULL DEFAULT false,        -- It found a row of deleted or expired records.
  -- It holds no record that was deleted or removed by retention before this time.
  clean_at               timestamptz NOT NULL DEFAULT '-infinity',
  -- A hash of the offsets that the last assessment found. NULL: unknown.
  fingerprint            bigint,
  partial_fingerprint    bigint      NOT NULL DEFAULT 0,            -- Progress: the hash of the running assessment.
  -- Its rows have not changed since they were measured.
  is_measured            boolean     NOT NULL DEFAULT false,
  measure_at             timestamptz NOT NULL DEFAULT '-infinity',  -- The earliest time of the next measurement.
  row_bytes              bigint      NOT NULL DEFAULT 0,            -- The space of its visible rows, retained or not.
  -- The part of needed_bytes that has no retention limit.
  permanent_bytes        bigint      NOT NULL DEFAULT 0,
  -- The space of the rows that were deleted from it or moved out.
  deleted_bytes          bigint      NOT NULL DEFAULT 0,
  has_moved_rows         boolean     NOT NULL DEFAULT false,        -- It has received rows from another table.
  -- The kind of moved rows that belong in it: permanent or expiring. NULL: none; see destination_table().
  lifetime               text        CHECK (lifetime IN ('permanent', 'expiring')),
  move_ended_at          timestamptz,                               -- When the last attempt to move its rows out ended.
  -- The number of attempts that failed on a full disk.
  move_failures          int         NOT NULL DEFAULT 0,
  page_filenode          oid,                                       -- Progress: the file to which page refers.
  -- Progress: the start of the server that has that file.
  page_server_started_at timestamptz,
  UNIQUE (table_number, state)
);

-- A table that will be truncated needs no vacuum after inserts. ANALYZE is disabled because
-- statistics taken while a table was small would make the planner scan all of it.
DO $$
BEGIN
  FOR _number IN 1 .. 8 LOOP
    EXECUTE format($ddl$
      CREATE TABLE pgcursus_internal.record_batches_%1$s (PRIMARY KEY (log_id, partition, base_offset))
        INHERITS (pgcursus_internal.record_batches)
        WITH (autovacuum_vacuum_insert_threshold = -1,
              toast.autovacuum_vacuum_insert_threshold = -1,
              autovacuum_analyze_threshold = 2147483647,
              autovacuum_freeze_min_age = 0, toast.autovacuum_freeze_min_age = 0);
      CREATE INDEX record_batches_%1$s_producer ON pgcursus_internal.record_batches_%1$s
        (log_id, partition, producer_id, producer_epoch, last_sequence) WHERE idempotent;
      COMMENT ON TABLE pgcursus_internal.record_batches_%1$s IS 'A storage table; see storage_tables.'
    $ddl$, _number);
  END LOOP;
END
$$;

-- The newest storage table under a fixed name. All appends insert here, and lookups of a log end
-- offset or a producer's last sequence start here. An appending transaction holds a lock on the
-- view, which blocks rotation until it ends.
CREATE VIEW pgcursus_internal.newest_batches AS SELECT * FROM pgcursus_internal.record_batches_1;

-- Disk space that housekeeping releases when the disk is full. Initially 2 MiB; see
-- create_disk_reserve().
CREATE MATERIALIZED VIEW pgcursus_internal.disk_reserve WITH (fillfactor = 10, autovacuum_enabled = off) AS
SELECT ''::char(420) AS filler FROM generate_series(1, 256);

-- The bytes that count against max_storage_bytes, or 0 without a limit; see measure_storage().
CREATE SEQUENCE pgcursus_internal.storage_used MINVALUE 0;

-- The value of storage_used while it exceeds max_storage_bytes, otherwise 0. Every publish reads it.
-- A sequence needs no query, ignores snapshots, and can be set on a full disk.
CREATE SEQUENCE pgcursus_internal.storage_over_limit MINVALUE 0;

-- The first value of storage_over_limit since usage last exceeded the limit; see
-- is_exempt_from_storage_limit().
CREATE SEQUENCE pgcursus_internal.storage_first_over_limit MINVALUE 0;

-- Incremented by every write to a log or bucket that brokers may have to find by polling. A sequence
-- needs no cleanup and causes no conflicts. Its value matters only as a sign of change.
CREATE SEQUENCE pgcursus_internal.unnotified_writes;

-- Consecutive sequence numbers of an idempotent producer whose records have consecutive offsets.
CREATE TYPE pgcursus_internal.sequence_run AS (
  producer_epoch bigint,
  sequences      int8range,
  shift          bigint      -- A record's offset minus its sequence number.
);

-- The last sequence number of each idempotent producer whose batches retention or compaction has
-- removed. While the batches exist, the index record_batches_producer has this state. Batches with
-- delayed records are not in that index and store their sequence numbers here; see delay_records().
CREATE TABLE pgcursus_internal.producer_states (
  log_id                 bigint      NOT NULL,              -- Log ID.
  partition              int         NOT NULL,              -- Partition number.
  producer_id            text        COLLATE "C" NOT NULL,  -- Producer ID.
  producer_epoch         bigint      NOT NULL,              -- Producer epoch.
  last_sequence          bigint      NOT NULL,              -- Sequence number of its last record.
  last_offset            bigint      NOT NULL,              -- Offset of its last record. -1: delayed.
  -- When its last record was removed. Expiry of the state counts from here.
  kept_at                timestamptz NOT NULL DEFAULT now(),
  -- Where its first batch with delayed records began. All later sequence numbers were received.
  first_delayed_sequence bigint,
  -- The offsets of at least its last five removed batches; see latest_sequence_runs().
  removed_runs           pgcursus_internal.sequence_run[],
  PRIMARY KEY (log_id, partition, producer_id)
);

-- Log epochs: periods without a restart, failover or restore, in which no log lost records. The
-- leader epoch of a partition (KIP-101) is the current log epoch plus
-- partition_states.leader_epoch. See begin_log_epoch().
CREATE TABLE pgcursus_internal.log_epochs (
  epoch    int         PRIMARY KEY CHECK (epoch >= 0),     -- The greatest is the current one.
  began_at timestamptz NOT NULL DEFAULT clock_timestamp()  -- Start of the epoch.
);

-- The log end offset of each partition at the end of each past log epoch. No row means 0.
CREATE TABLE pgcursus_internal.log_epoch_ends (
  log_id     bigint  NOT NULL,  -- Log ID.
  partition  int     NOT NULL,  -- Partition number.
  epoch      int     NOT NULL,  -- See log_epochs.
  -- Written by record_epoch_end(). Part of the key, so that begin_log_epoch() never waits for an
  -- application's transaction.
  by_append  boolean NOT NULL,
  end_offset bigint  NOT NULL,  -- Log end offset.
  PRIMARY KEY (log_id, partition, epoch, by_append)
);

-- One row that proves that nothing was lost in the current log epoch. PostgreSQL empties unlogged
-- tables after crash recovery, promotion and point-in-time recovery, and a row restored from a dump
-- has a different xmin or table OID.
CREATE UNLOGGED TABLE pgcursus_internal.log_epoch_marker (
  -- OID of this table when the row was written.
  table_oid  oid PRIMARY KEY DEFAULT 'pgcursus_internal.log_epoch_marker'::regclass,
  -- Expected xmin of the row.
  written_by xid NOT NULL DEFAULT pg_current_xact_id()::xid
);

-- High watermarks while synchronous_standby_names is set. The row with the greatest key is current,
-- and a partition without a row has no limit. Rows are inserted and deleted, never updated.
CREATE TABLE pgcursus_internal.high_watermarks (
  -- Log ID.
  log_id         bigint NOT NULL,
  -- Partition number.
  partition      int    NOT NULL,
  -- Incremented when a limit is set or lifted, not when it advances.
  version        bigint NOT NULL,
  -- Records from this offset on may be missing on a standby. 2^63 - 1: no limit.
  high_watermark bigint NOT NULL,
  -- A lower limit for read_committed consumers, set by hold_high_watermarks().
  stable_offset  bigint,
  PRIMARY KEY (log_id, partition, version, high_watermark)
);

-- force_synchronous_commit() sets this sequence in order to write WAL. Its value is meaningless.
CREATE SEQUENCE pgcursus_internal.commit_barrier;

-- The transactions whose rows a statement may not have seen; see current_commit_horizon().
CREATE TYPE pgcursus_internal.commit_horizon AS (
  server_started_at timestamptz,  -- Of the server that ran the statement. Its transaction IDs mean nothing to another.
  next_xid          xid8,         -- No transaction from this one on had ended.
  open_xids         xid8[]        -- The earlier ones that had not, including the statement's own.
);

-- The outcome of append(), append_in_transaction(), append_transactional() and append_events(), whose
-- headers describe the values. The broker reads them by label (broker/log/append/append_batch.c).
CREATE TYPE pgcursus_internal.append_status AS ENUM (
  'appended', 'duplicate',
  -- The topic or its replicas.
  'stale_topic', 'no_partition', 'read_only', 'too_few_replicas', 'standby_missing',
  -- max_storage_bytes.
  'storage_limit',
  -- Idempotent producers.
  'stale_epoch', 'sequence_gap', 'wrong_first_sequence', 'original_unknown',
  -- Transactions.
  'no_transaction', 'fenced', 'not_open', 'transaction_timed_out', 'content_differs', 'over_capacity',
  -- Event streams.
  'stream_reserved', 'other_partition', 'version_conflict', 'version_taken', 'event_id_taken',
  'original_removed',
  -- Delayed delivery.
  'too_many_delayed',
  -- Locks that the session does not wait for.
  'partition_locked', 'transaction_locked'
);

-- The result of append(), whose header describes the fields. A named type saves PostgreSQL from
-- deriving the result columns on every call.
CREATE TYPE pgcursus_internal.append_result AS (
  status             pgcursus_internal.append_status,
  base_offset        bigint,
  last_offset        bigint,
  appended_count     int,
  appended_at        timestamptz,
  current_value      bigint,
  expected_value     bigint,
  earliest_offset    bigint,
  log_epoch          int,
  is_above_watermark boolean,
  reason             text
);

-- The arguments of append() for one batch. broker/log/append/append_call.c encodes the attributes in this order.
CREATE TYPE pgcursus_internal.append_request AS (
  log_id             bigint,
  revision           bigint,
  partition          int,
  record_count       int,
  byte_count         int,
  idempotent         boolean,
  require_isr        boolean,
  min_insync         int,
  is_strict          boolean,
  producer_id        text,
  producer_epoch     bigint,
  first_sequence     bigint,
  last_sequence      bigint,
  payloads           bytea[],
  keys               bytea[],
  timestamps         bigint[],
  sequences          bigint[],
  producer_ids       text[],
  producer_epochs    bigint[],
  event_types        text[],
  schema_versions    bigint[],
  aggregate_versions bigint[],
  metadata           text[],
  event_ids          text[],
  payload_digests    text[],
  headers            bytea[],
  max_timestamp      bigint,
  is_kafka_batch     boolean,
  compression        int,
  follows_failure    boolean,
  deliver_times      bigint[],
  packed             bytea,
  packed_timestamp   bigint,
  timestamp_starts   int[],
  transactional_id   text,     -- For append_in_transactions(). NULL: the batch is not transactional.
  may_begin          boolean,  -- Likewise: begin a transaction if none is open (KIP-890).
  transaction_id     bigint    -- Set by that function.
);

-- The result of last_older_batch(), whose header describes the fields.
CREATE TYPE pgcursus_internal.older_batch AS (
  end_offset     bigint,
  peak_timestamp bigint,
  end_position   bigint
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

-- A record, as read() and consume() return it and handlers of project() receive it.
CREATE TYPE pgcursus.log_record AS (
  topic             text,
  partition         int,
  "offset"          bigint,
  key               bytea,
  payload           bytea,
  "timestamp"       timestamptz,  -- The record's timestamp, or appended_at if it has none.
  appended_at       timestamptz,
  producer_id       text,
  producer_epoch    bigint,
  sequence          bigint,
  transaction_state text,         -- NULL, 'open', 'committed' or 'aborted'.
  is_control        boolean,      -- Whether it is a transaction marker.
  event_type        text,
  schema_version    int,
  aggregate_version bigint,
  metadata          text,
  headers           jsonb
);
