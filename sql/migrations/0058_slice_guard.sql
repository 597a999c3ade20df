-- Truncating a slice waits for the oldest xmin, drains SQL sessions first, and works on a full disk.

ALTER TABLE pgcursus.batch_slices
  DROP COLUMN witnesses,
  -- State released: a transaction id (xid8) and a time that are both later than the release. See empty_slice().
  ADD COLUMN released_xid bigint,
  ADD COLUMN released_at  timestamptz;

-- Used by the task 'slices' only.
ALTER TABLE pgcursus.upkeep_passes
  ADD COLUMN guard_holders      text[],       -- virtual transaction ids that blocked the last lock_slice_guard()
  ADD COLUMN guard_timed_out_at timestamptz,  -- when lock_slice_guard() last waited in vain
  ADD COLUMN reserve_failed_at  timestamptz;  -- when disk_reserve could last not be enlarged

DROP FUNCTION IF EXISTS pgcursus.snapshot_holders(), pgcursus.open_slice(bigint);

-- 2 MiB to begin with; see create_disk_reserve().
CREATE MATERIALIZED VIEW pgcursus.disk_reserve WITH (fillfactor = 10, autovacuum_enabled = off) AS
SELECT ''::char(420) AS filler FROM generate_series(1, 256);

-- DeleteRecords frees a full disk, and inserts into these tables. As with removed_logs in 0018, they get their first
-- page now, and VACUUM keeps it.
ALTER TABLE pgcursus.log_upkeep SET (vacuum_truncate = off);
ALTER TABLE pgcursus.retention_agenda SET (vacuum_truncate = off);
INSERT INTO pgcursus.log_upkeep (log_id, partition, active_base, measured_offset, removed_offset) VALUES (-1, 0, 0, 0, 0);
INSERT INTO pgcursus.retention_agenda (log_id, partition, due_at) VALUES (-1, 0, 'infinity');
DELETE FROM pgcursus.log_upkeep WHERE log_id = -1;
DELETE FROM pgcursus.retention_agenda WHERE log_id = -1;

-- The public views call this function from now on. Roles that an administrator has allowed to use them keep working.
DO $$
DECLARE
  _grantee regrole;
BEGIN
  CREATE OR REPLACE FUNCTION pgcursus.check_slice_snapshot() RETURNS boolean LANGUAGE sql AS 'SELECT true';
  FOR _grantee IN
    SELECT DISTINCT a.grantee::regrole
      FROM pg_proc p, aclexplode(p.proacl) a
     WHERE p.pronamespace = 'pgcursus'::regnamespace AND p.proname IN ('partition_end', 'sql_may_read')
       AND a.grantee NOT IN (0, p.proowner)
  LOOP
    EXECUTE format('GRANT EXECUTE ON FUNCTION pgcursus.check_slice_snapshot() TO %s', _grantee);
  END LOOP;
END
$$;
