-- Housekeeping borrows an allowance of disk space, and recognizes a full disk from a failed write.

ALTER TABLE pgcursus_internal.disk_budget
  DROP COLUMN free_bytes, DROP COLUMN taken_bytes, DROP COLUMN measured_at, DROP COLUMN pending_bytes, DROP COLUMN lacked_at,
  DROP COLUMN wal_bytes, DROP COLUMN wal_end, DROP COLUMN wal_ended_at,
  ADD COLUMN allowance_bytes bigint NOT NULL DEFAULT 0,
  ADD COLUMN planned_bytes   bigint NOT NULL DEFAULT 0,
  ADD COLUMN borrowed_bytes  bigint NOT NULL DEFAULT 0,
  ADD COLUMN released_at     timestamptz;
COMMENT ON COLUMN pgcursus_internal.disk_budget.lacked_bytes IS
  'The space that the largest due move needs, if that is more than housekeeping may borrow. Moves then go into free pages.';
COMMENT ON COLUMN pgcursus_internal.disk_budget.allowance_bytes IS 'The allowance during the last move, or of the released reserve.';
COMMENT ON COLUMN pgcursus_internal.disk_budget.planned_bytes IS 'What the last move expected borrowed_bytes to reach.';
COMMENT ON COLUMN pgcursus_internal.disk_budget.borrowed_bytes IS
  'What moves have added to the files, and truncations have not repaid. It does not count against max_storage_bytes.';
COMMENT ON COLUMN pgcursus_internal.disk_budget.released_at IS 'When disk_reserve was last released.';

-- The copies of a running move stay exempt from max_storage_bytes.
UPDATE pgcursus_internal.disk_budget
   SET (lacked_bytes, allowance_bytes, borrowed_bytes) = (NULL, c.bytes, c.bytes)
  FROM (SELECT coalesce(sum(s.copied_bytes), 0) AS bytes
          FROM pgcursus_internal.storage_tables s, pgcursus_internal.broker_limits l
         WHERE l.max_storage_bytes > 0) c;

ALTER TABLE pgcursus_internal.storage_tables DROP COLUMN copied_bytes, ADD COLUMN step_order bigint NOT NULL DEFAULT 0;
COMMENT ON COLUMN pgcursus_internal.storage_tables.step_order IS
  'It is greater in the table whose state or step has begun later, whatever the clock does.';

-- When a write has last failed on a full disk, in Unix seconds. 0: a truncation has returned space since.
CREATE SEQUENCE pgcursus_internal.disk_full_at MINVALUE 0;

-- The old reserve compresses. finish.sql replaces this empty one.
DROP MATERIALIZED VIEW IF EXISTS pgcursus_internal.disk_reserve;
CREATE MATERIALIZED VIEW pgcursus_internal.disk_reserve AS SELECT ''::bytea AS filler WHERE false;

-- Housekeeping no longer slows autovacuum down or turns it off.
DO $$
DECLARE
  _table regclass;
BEGIN
  FOR _table IN
    SELECT c.oid FROM pg_class c
     WHERE c.relnamespace = 'pgcursus_internal'::regnamespace AND c.relname ~ '^record_batches(_[1-8])?$'
       AND c.reloptions @> '{autovacuum_vacuum_threshold=0,autovacuum_vacuum_cost_delay=100}'
  LOOP
    EXECUTE (SELECT format('ALTER TABLE %s RESET (%s)', _table, string_agg(prefix || name, ', '))
               FROM unnest('{autovacuum_,toast.autovacuum_}'::text[]) AS prefix,
                    unnest('{enabled,vacuum_threshold,vacuum_scale_factor,vacuum_cost_delay,vacuum_cost_limit}'::text[]) AS name);
  END LOOP;
END
$$;

DROP FUNCTION IF EXISTS
  pgcursus_internal.has_disk_space, pgcursus_internal.charge_disk_budget, pgcursus_internal.is_disk_short,
  pgcursus_internal.is_disk_full, pgcursus_internal.measure_disk_budget, pgcursus_internal.confirm_disk_budget,
  pgcursus_internal.measure_free_space, pgcursus_internal.measurement_lifetime, pgcursus_internal.max_probe_bytes,
  pgcursus_internal.step_wal_bytes, pgcursus_internal.wal_growth, pgcursus_internal.wal_allowance,
  pgcursus_internal.is_wal_exhausted, pgcursus_internal.kept_wal_bytes, pgcursus_internal.read_wal_state,
  pgcursus_internal.shares_volume_with_wal, pgcursus_internal.compaction_step_bytes, pgcursus_internal.make_room_after_recovery,
  pgcursus_internal.restore_disk_reserve, pgcursus_internal.create_disk_reserve, pgcursus_internal.reclaim_storage,
  pgcursus_internal.begin_move, pgcursus_internal.move_fits, pgcursus_internal.movable_tables, pgcursus_internal.may_rewrite_table,
  pgcursus_internal.prepare_free_pages, pgcursus_internal.set_vacuum_mode, pgcursus_internal.storage_chunk_end;
