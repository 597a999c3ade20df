-- batch_storage_guard: the relation that SQL clients read, and thereby lock, before they access the storage tables.
--
-- It has one row and no columns. Every public view and function that uses the storage tables selects from it:
--   * It raises an error if the snapshot needs a storage table that has been truncated (check_storage_snapshot()).
--   * Housekeeping locks it to wait for overlapping SQL transactions (lock_storage_guard()). Appends and fetches by
--     brokers do not use it, so they continue meanwhile.
-- A view must name it in its own query, so that PostgreSQL locks it before the planner locks the storage tables.
-- A volatile function such as pg_is_in_recovery() would keep a query's conditions out of those views.
CREATE OR REPLACE VIEW pgcursus_internal.batch_storage_guard AS
SELECT
 WHERE CASE WHEN pg_catalog.current_setting('in_hot_standby') = 'on'
              OR pg_catalog.current_setting('transaction_isolation') <> 'read committed'
            THEN pgcursus_internal.check_storage_snapshot()
            ELSE true END;  -- truncate_storage_table() waits for the other snapshots
