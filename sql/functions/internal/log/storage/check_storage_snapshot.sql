-- check_storage_snapshot: rejects a snapshot whose records were in a storage table that has since been truncated.
--
-- Arguments: none.
-- Returns:   true.
-- Errors:    serialization_failure.
-- Tables:    storage_tables, pg_class (read).
--
-- Call it through the view batch_storage_guard, whose lock prevents further truncation, also on a standby.
--
-- TRUNCATE is not MVCC-safe (PostgreSQL manual, "Caveats" in "Concurrency Control"). truncate_storage_table() waits for
-- the snapshots that the primary knows. This check covers the others: those on a standby without feedback, and those
-- that were imported. TRUNCATE gives a table a new file, so the snapshot's pg_class row then names the old one.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_storage_snapshot()
RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER PARALLEL RESTRICTED
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _table pg_catalog.name;
BEGIN
  SELECT c.relname INTO _table
    FROM pg_class c
   WHERE c.oid = ANY (ARRAY(SELECT storage_table(s.table_number)::oid
                              FROM storage_tables s
                             WHERE s.state <> 'released'))
     AND c.relfilenode <> pg_relation_filenode(c.oid);
  IF FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
      MESSAGE = format('snapshot too old: table "%s" was truncated after the snapshot was taken', _table),
      HINT = 'Run the transaction again. On a standby, hot_standby_feedback = on makes the primary keep the table.';
  END IF;
  RETURN true;
END
$$;
