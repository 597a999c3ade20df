-- Every table of records has the same life cycle. record_batches itself becomes storage table 0, and retained rows move
-- to any storage table.

ALTER TABLE pgcursus_internal.housekeeping_settings ADD COLUMN max_erasure_delay_ms bigint NOT NULL DEFAULT 604800000;
COMMENT ON COLUMN pgcursus_internal.housekeeping_settings.max_erasure_delay_ms IS 'For maintain_storage_tables().';

ALTER TABLE pgcursus_internal.storage_tables
  DROP COLUMN scanned_bytes,
  ALTER COLUMN state TYPE text COLLATE "C",
  ADD COLUMN step text CHECK (step IN ('retain', 'assess', 'measure', 'erase')),
  ADD COLUMN step_began_at timestamptz,
  ADD COLUMN next_offset bigint NOT NULL DEFAULT 0,
  ADD COLUMN has_retained_rows boolean NOT NULL DEFAULT false,
  ADD COLUMN has_removed_rows boolean NOT NULL DEFAULT false,
  ADD COLUMN clean_at timestamptz NOT NULL DEFAULT '-infinity',
  ADD COLUMN fingerprint bigint,
  ADD COLUMN partial_fingerprint bigint NOT NULL DEFAULT 0,
  ADD COLUMN is_measured boolean NOT NULL DEFAULT false,
  ADD COLUMN measure_at timestamptz NOT NULL DEFAULT '-infinity',
  ADD COLUMN row_bytes bigint NOT NULL DEFAULT 0,
  ADD COLUMN permanent_bytes bigint NOT NULL DEFAULT 0,
  ADD COLUMN deleted_bytes bigint NOT NULL DEFAULT 0,
  ADD COLUMN has_moved_rows boolean NOT NULL DEFAULT false,
  ADD COLUMN lifetime text CHECK (lifetime IN ('permanent', 'expiring')),
  ADD COLUMN move_ended_at timestamptz,
  ADD COLUMN move_failures int NOT NULL DEFAULT 0,
  -- With state in a key, a rotation conflicts with the lock of check_snapshot(), and other updates do not.
  ADD UNIQUE (table_number, state);

COMMENT ON TABLE pgcursus_internal.storage_tables IS
  'The state of the storage tables: record_batches itself and record_batches_1 to record_batches_8. DELETE and VACUUM cost more than the INSERT did, while TRUNCATE is almost free and returns the space. So the tables are filled and truncated in turn; see maintain_storage_tables().';
COMMENT ON COLUMN pgcursus_internal.storage_tables.table_number IS
  'N in record_batches_N. 0 is record_batches itself, which receives moved rows but no appends.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.state IS
  'In order: empty; newest (receives appends); closed (can receive moved rows); moving (retained rows are being moved out); expired (producer and transaction state is being saved); released (waiting for TRUNCATE).';
COMMENT ON COLUMN pgcursus_internal.storage_tables.opened_at IS 'When it ceased to be empty.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.byte_count IS
  'The space of its rows, including those that were deleted individually.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.needed_bytes IS
  'The space that its retained rows would need after a move. NULL: it has never been measured.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.needed_since IS 'When its rows last changed.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.log_id IS 'Progress: the next log.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.partition IS 'Progress: the next partition.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.next_offset IS 'Progress: the next offset.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.step IS
  'The work in progress on a newest or closed table: retain (a retention pass), assess, measure or erase. NULL: none.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.step_began_at IS 'When the last assessment or erasure began.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.has_retained_rows IS
  'The last assessment found a row at or above the log start offset.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.has_removed_rows IS 'It found a row of deleted or expired records.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.clean_at IS
  'It holds no record that was deleted or removed by retention before this time.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.fingerprint IS
  'A hash of the offsets that the last assessment found. NULL: unknown.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.partial_fingerprint IS 'Progress: the hash of the running assessment.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.is_measured IS 'Its rows have not changed since they were measured.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.measure_at IS 'The earliest time of the next measurement.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.row_bytes IS 'The space of its visible rows, retained or not.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.permanent_bytes IS 'The part of needed_bytes that has no retention limit.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.deleted_bytes IS
  'The space of the rows that were erased from it or moved out.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.has_moved_rows IS 'It has received rows from another table.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.lifetime IS
  'The kind of moved rows that belong in it: permanent or expiring. NULL: none; see destination_table().';
COMMENT ON COLUMN pgcursus_internal.storage_tables.move_ended_at IS 'When the last attempt to move its rows out ended.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.move_failures IS 'The number of attempts that failed on a full disk.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.move_xid IS
  'A transaction ID (xid8) from the start of the current period of a move or an erasure; see may_delete_batches().';

-- The first assessment of record_batches releases it if it has no rows left.
INSERT INTO pgcursus_internal.storage_tables (table_number) VALUES (0) ON CONFLICT DO NOTHING;
UPDATE pgcursus_internal.storage_tables
   SET (state, opened_at, closed_at, needed_since, has_moved_rows, byte_count) =
       ('closed', now(), now(), now(), true, pg_total_relation_size('pgcursus_internal.record_batches'))
 WHERE table_number = 0 AND pg_relation_size('pgcursus_internal.record_batches') > 0;
UPDATE pgcursus_internal.storage_tables SET (due_at, needed_bytes) = (now(), NULL) WHERE state IN ('newest', 'closed');
UPDATE pgcursus_internal.storage_tables SET clean_at = opened_at WHERE table_number > 0 AND opened_at IS NOT NULL;

DROP FUNCTION IF EXISTS
  pgcursus_internal.assess_storage_table, pgcursus_internal.free_disk_space, pgcursus_internal.is_disk_full,
  pgcursus_internal.maintain_storage_tables, pgcursus_internal.may_move_batches, pgcursus_internal.move_batches,
  pgcursus_internal.newest_table_excess, pgcursus_internal.reclaim_storage, pgcursus_internal.remove_record_batches,
  pgcursus_internal.sample_table, pgcursus_internal.storage_table_live_bytes, pgcursus_internal.storage_table_partitions;
