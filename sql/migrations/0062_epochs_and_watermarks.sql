-- Log epochs and high watermarks: what keeps consumers correct across a crash, a failover or a restore.
-- docs/failover.md describes both.

-- A log epoch is a period in which no log of this database was cut back. begin_log_epoch() adds one. The leader epoch
-- of a partition (KIP-101) is the current log epoch plus partition_states.leader_epoch, which counts its elections.
CREATE TABLE pgcursus.log_epochs (
  epoch    int         PRIMARY KEY CHECK (epoch >= 0),
  began_at timestamptz NOT NULL DEFAULT clock_timestamp()
);
INSERT INTO pgcursus.log_epochs (epoch) VALUES (0);

-- The end offset of each partition at the end of each past log epoch. No row means 0.
CREATE TABLE pgcursus.log_epoch_ends (
  log_id     bigint  NOT NULL,
  partition  int     NOT NULL,
  epoch      int     NOT NULL,
  -- Written by note_epoch_end(). Part of the key, so that begin_log_epoch() never waits for an application's transaction.
  by_append  boolean NOT NULL,
  end_offset bigint  NOT NULL,
  PRIMARY KEY (log_id, partition, epoch, by_append)
);

-- One row that proves that nothing was lost since the current log epoch began. PostgreSQL empties unlogged tables after
-- crash recovery, promotion and point-in-time recovery. A row restored from a dump has another xmin or another table.
CREATE UNLOGGED TABLE pgcursus.log_epoch_marker (
  table_oid  oid PRIMARY KEY DEFAULT 'pgcursus.log_epoch_marker'::regclass,
  written_by xid NOT NULL DEFAULT pg_current_xact_id()::xid
);
INSERT INTO pgcursus.log_epoch_marker DEFAULT VALUES;

-- How far consumers may read a partition while synchronous_standby_names is set. The row with the greatest key counts,
-- and a partition without a row has no limit. Rows are inserted and deleted but not updated (0047 says why).
CREATE TABLE pgcursus.high_watermarks (
  log_id         bigint NOT NULL,
  partition      int    NOT NULL,
  version        bigint NOT NULL,  -- rises when a limit is set or lifted, but not when it advances
  high_watermark bigint NOT NULL,  -- records from this offset on may be missing on a standby; 2^63 - 1: no limit
  stable_offset  bigint,           -- a lower limit for read_committed consumers, set by hold_high_watermarks()
  PRIMARY KEY (log_id, partition, version, high_watermark)
);

-- These return more columns.
DROP FUNCTION IF EXISTS pgcursus.partition_tail(bigint, int);
DROP FUNCTION IF EXISTS pgcursus.describe_topic(text, int);
DROP FUNCTION IF EXISTS pgcursus.find_offsets(bigint[], int[], bigint[]);
DROP FUNCTION IF EXISTS pgcursus.fetch_batches(bigint, int, bigint, bigint, bigint, bigint, boolean);
