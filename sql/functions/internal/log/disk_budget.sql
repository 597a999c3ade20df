-- The disk budget: how much disk space housekeeping may borrow.
--
-- Problem
--   A move needs space before it frees any, and the disk is the application's too. SQL cannot ask the file system how much is
--   free. Finding out by writing would fill the disk, which fails the application's writes and can crash PostgreSQL.
--
-- Design
--   Housekeeping never learns the free space. The disk is at least as large as the storage tables, so it may borrow a 64th of
--   their size: the "allowance". A move is charged what the files have really grown, and a truncation repays that.
--
--   WAL is not counted. max_wal_size declares the space for it, as for every other writer.
--
-- Invariants
--   * Housekeeping has borrowed at most its allowance. move_batches() makes sure of that before each chunk.

-- disk_allowance: how much housekeeping may borrow in all.
--
-- Returns:   bytes. At least half a WAL segment, since PostgreSQL may take a whole one at any time, and at least what the
--            smallest reserve allows on a full disk. An operator who sets max_storage_bytes provides half as much again.
--            On a full disk, release_disk_reserve() sets the allowance.
-- Tables:    disk_budget, storage_tables, broker_limits (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.disk_allowance()
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF is_reserve_released() THEN
    RETURN (SELECT b.allowance_bytes FROM disk_budget b);
  END IF;
  RETURN greatest((SELECT sum(storage_table_size(s.table_number))::bigint / 64 FROM storage_tables s),
                  pg_size_bytes(current_setting('wal_segment_size')) / 2, 1048576,
                  (SELECT l.max_storage_bytes / 2 FROM broker_limits l));
END
$$;

-- spare_disk_bytes: the part of disk_allowance() that housekeeping has not borrowed yet.
CREATE OR REPLACE FUNCTION pgcursus_internal.spare_disk_bytes()
RETURNS bigint
LANGUAGE sql VOLATILE
AS $$
  SELECT greatest(pgcursus_internal.disk_allowance() - b.borrowed_bytes, 0) FROM pgcursus_internal.disk_budget b
$$;

-- borrow_disk_space: records by how much a move has let the files grow.
--
-- Tables:    disk_budget (written), and as disk_allowance(), which is stored for storage_violations().
CREATE OR REPLACE FUNCTION pgcursus_internal.borrow_disk_space(_bytes bigint)
RETURNS void
LANGUAGE sql VOLATILE
AS $$
  UPDATE pgcursus_internal.disk_budget b
     SET (borrowed_bytes, allowance_bytes) = (b.borrowed_bytes + _bytes, greatest(b.allowance_bytes, pgcursus_internal.disk_allowance()))
$$;

-- repay_disk_space: records the space that a truncation returns. The disk is then no longer full.
--
-- Tables:    disk_budget, disk_full_at (written).
--
-- A surplus is no credit, because appends may take it at any time. Only while they are rejected does half of it count.
CREATE OR REPLACE FUNCTION pgcursus_internal.repay_disk_space(_bytes bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  UPDATE disk_budget b
     SET borrowed_bytes = greatest(b.borrowed_bytes - _bytes, 0),
         allowance_bytes = b.allowance_bytes + CASE WHEN is_reserve_released() THEN greatest(_bytes - b.borrowed_bytes, 0) / 2 ELSE 0 END;
  PERFORM setval('disk_full_at', 0);
END
$$;
