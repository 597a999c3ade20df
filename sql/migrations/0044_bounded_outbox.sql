-- Bounds for the searches in the outbox and among delayed records (docs/internals/schema.md#bounded-searches).

-- A partition whose outbox records wait for relay_held_records().
CREATE TYPE pgcursus_internal.outbox_hold AS (
  log_id    bigint,
  partition int,
  first_id  bigint  -- None of its held or skipped records has a smaller ID.
);

ALTER TABLE pgcursus_internal.outbox_progress
  ADD COLUMN backlog_since pg_snapshot,
  ADD COLUMN holds pgcursus_internal.outbox_hold[] NOT NULL DEFAULT '{}';
COMMENT ON COLUMN pgcursus_internal.outbox_progress.position IS
  'The greatest ID that has been processed. Lower during a backlog, which is processed in ID order.';
COMMENT ON COLUMN pgcursus_internal.outbox_progress.backlog_since IS
  'NULL if all rows that are visible in `seen` have been processed; otherwise the last snapshot for which that was true.';
COMMENT ON COLUMN pgcursus_internal.outbox_progress.holds IS 'The partitions with held or skipped records, in order.';
UPDATE pgcursus_internal.outbox_progress SET server_started_at = '-infinity';  -- see relay_position()

-- To the planner, all indexes of an empty table cost the same. The conditions on partition and byte_count are always true,
-- and reserve an index for the searches that repeat them. A search by ID avoids outbox_records_xid with `is_held IS FALSE`.
DROP INDEX pgcursus_internal.outbox_records_xid, pgcursus_internal.outbox_records_partition;
CREATE INDEX outbox_records_xid ON pgcursus_internal.outbox_records (xid) WHERE NOT is_held;
CREATE INDEX outbox_records_partition ON pgcursus_internal.outbox_records (log_id, partition, xid) WHERE partition >= 0;

-- The progress of deliver_due_records(). Each change inserts a row and deletes the previous one. No delayed record or
-- schedule is due before the floor, unless a row of delayed_count_changes announces it.
CREATE TABLE pgcursus_internal.delivery_progress (
  version  bigint PRIMARY KEY,                         -- The greatest is current.
  horizon  pgcursus_internal.commit_horizon NOT NULL,  -- All rows of delayed_count_changes are beyond it.
  floor_at timestamptz NOT NULL,                       -- The floor: a due time.
  floor_id bigint NOT NULL                             -- The lowest ID of a record that may be due at that time.
) WITH (vacuum_truncate = off);

ALTER TABLE pgcursus_internal.delayed_count_changes
  ADD COLUMN xid xid8 NOT NULL DEFAULT pg_current_xact_id(),
  ADD COLUMN due_at timestamptz;
COMMENT ON COLUMN pgcursus_internal.delayed_count_changes.xid IS 'The inserting transaction.';
COMMENT ON COLUMN pgcursus_internal.delayed_count_changes.due_at IS
  'The earliest due time of the added records, or that of a changed schedule. NULL for removed records.';
CREATE INDEX delayed_count_changes_xid ON pgcursus_internal.delayed_count_changes (xid);

DROP INDEX pgcursus_internal.delayed_records_due, pgcursus_internal.delayed_records_log, pgcursus_internal.delayed_records_key,
  pgcursus_internal.delayed_records_idempotency_key;
CREATE INDEX delayed_records_due ON pgcursus_internal.delayed_records (deliver_at, id) WHERE byte_count >= 0;
CREATE INDEX delayed_records_log ON pgcursus_internal.delayed_records (log_id, deliver_at) WHERE partition >= 0;
CREATE INDEX delayed_records_key ON pgcursus_internal.delayed_records (log_id, sha256(key), deliver_at) WHERE key IS NOT NULL;
CREATE INDEX delayed_records_idempotency_key ON pgcursus_internal.delayed_records (log_id, idempotency_key, deliver_at)
 WHERE idempotency_key IS NOT NULL;
UPDATE pgcursus_internal.removed_logs SET position = 0 WHERE stage = 'delayed';  -- it was an ID, and is now a due time

ALTER TABLE pgcursus_internal.stand_in_leases DROP COLUMN delivery_position;

-- Their arguments or results change.
DROP FUNCTION IF EXISTS
  pgcursus_internal.relay_position, pgcursus_internal.newly_committed_records, pgcursus_internal.append_outbox_records,
  pgcursus_internal.count_delayed_records, pgcursus_internal.update_delayed_counts, pgcursus_internal.move_delayed_records,
  pgcursus_internal.remove_delayed_records, pgcursus_internal.run_due_schedules;
