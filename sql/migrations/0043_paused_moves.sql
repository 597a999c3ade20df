-- A move out of a storage table pauses while an old snapshot exists.

ALTER TABLE pgcursus_internal.storage_tables
  ADD COLUMN move_xid bigint,
  ADD COLUMN move_checked_at timestamptz,
  ADD COLUMN move_until timestamptz;

COMMENT ON COLUMN pgcursus_internal.storage_tables.move_xid IS
  'A transaction ID (xid8) from the start of the move''s current period; see may_move_batches().';
COMMENT ON COLUMN pgcursus_internal.storage_tables.move_checked_at IS 'When that period began.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.move_until IS 'When it ends.';

DROP FUNCTION IF EXISTS pgcursus_internal.old_snapshots;
