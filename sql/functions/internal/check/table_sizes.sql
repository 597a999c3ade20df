-- Finding and shrinking tables whose files are mostly free space.
--
-- Problem
--   A table keeps its size after a backlog or an old snapshot has ended, because VACUUM returns only the free pages at
--   its end. VACUUM FULL would return the rest, but it reads every page while it holds an exclusive lock.
--
-- Design
--   check_table_sizes() estimates the size of each large table's rows from a sample, and advises the operator to call
--   shrink_table(). That function rewrites the table with CLUSTER, which can follow the primary key and read only the
--   remaining rows. See docs/operations/disk-space.md#shrinking-tables.
--
-- Invariants
--   * shrinkable_tables() excludes the storage tables, and log_epoch_marker, because log_epoch_is_over() depends on the
--     identity of that table's row.
--   * shrink_table() waits at most 200 ms for a lock.
--   * shrink_table() allocates a first page again in each table that must accept rows on a full disk
--     (docs/internals/schema.md#full-disks). A new table of that kind must be added to its list.

-- check_table_sizes: the findings of check_installation() about tables whose files are mostly free space.
--
-- Tables:    as shrinkable_tables() and sample_table().
--
-- The minimum leaves room for the rows that a busy queue deletes between two runs of autovacuum.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_table_sizes()
RETURNS TABLE ("check" text, severity text, message text, advice text)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _min_bytes CONSTANT bigint := 67108864::bigint;
BEGIN
  RETURN QUERY
  WITH large AS MATERIALIZED (
    SELECT t.relation, t.name, f.bytes
      FROM shrinkable_tables() t, pg_total_relation_size(t.relation) AS f (bytes)
     WHERE f.bytes >= _min_bytes
  )
  -- Check table_oversized (notice): A table other than a storage table takes at least 64 MiB, and four times as much as its
  --   rows need.
  SELECT 'table_oversized', 'notice',
         format('Table %s takes %s with its indexes, but its rows need about %s.', l.name, pg_size_pretty(l.bytes),
                pg_size_pretty(s.bytes)),
         format('After any old snapshot has ended, and with %s of disk space free, run as a member of %I: BEGIN;'
                ' SET LOCAL statement_timeout = ''2s''; SELECT pgcursus_internal.shrink_table(%L); COMMIT;',
                pg_size_pretty(2 * s.bytes), current_user, l.name)
    FROM large l, sample_table(l.relation, 1024) AS s (bytes)
   WHERE l.bytes > 4 * s.bytes
   ORDER BY l.bytes DESC;
END
$$;

-- shrink_table: rewrites a table and its indexes without their free space; see docs/operations/disk-space.md#shrinking-tables.
--
-- Arguments: _name  of a table in pgcursus_internal, other than a storage table.
-- Errors:    undefined_table; lock_not_available: try again.
-- Tables:    that table (locked until the transaction ends, and rewritten).
--
-- The schema's owner calls it, with a statement_timeout. Unlike VACUUM FULL, which reads every page, CLUSTER can follow the
-- primary key, so the lock lasts only as long as it takes to copy the remaining rows. They keep their transaction IDs, and
-- older snapshots still see theirs. Their ctids change, which no function keeps beyond its transaction.
CREATE OR REPLACE FUNCTION pgcursus_internal.shrink_table(_name text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET lock_timeout = '200ms'
AS $$
#print_strict_params off
DECLARE
  _table record;
BEGIN
  SELECT t.* INTO _table FROM shrinkable_tables() t WHERE t.name = _name;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_table', MESSAGE = format('table "%s" does not exist, or cannot be shrunk', _name),
      HINT = 'Pass a name that pgcursus doctor reports.';
  END IF;
  EXECUTE format('CLUSTER pgcursus_internal.%I USING %I', _table.name, _table.primary_key);
  EXECUTE format('ALTER TABLE pgcursus_internal.%I SET WITHOUT CLUSTER', _table.name);

  -- These tables need a page on a full disk (docs/internals/schema.md#full-disks).
  CASE _name
  WHEN 'cleaner_states' THEN
    INSERT INTO cleaner_states (log_id, partition, active_base, measured_offset, removed_offset) VALUES (-1, 0, 0, 0, 0);
    DELETE FROM cleaner_states u WHERE u.log_id = -1;
  WHEN 'deferred_notifications' THEN
    INSERT INTO deferred_notifications (kind, payload) VALUES ('', '');
    DELETE FROM deferred_notifications n WHERE n.kind = '';
  WHEN 'job_state_cleanups' THEN
    INSERT INTO job_state_cleanups (log_id, partition) VALUES (-1, 0);
    DELETE FROM job_state_cleanups c WHERE c.log_id = -1;
  WHEN 'removed_logs' THEN
    INSERT INTO removed_logs (log_id, partition_count) VALUES (-1, 0);
    DELETE FROM removed_logs r WHERE r.log_id = -1;
  WHEN 'retention_schedule' THEN
    INSERT INTO retention_schedule (log_id, partition, due_at) VALUES (-1, 0, 'infinity');
    DELETE FROM retention_schedule a WHERE a.log_id = -1;
  ELSE
    NULL;
  END CASE;
END
$$;

-- shrinkable_tables (private): lists the tables that shrink_table() can rewrite.
--
-- Returns:   relation, name; primary_key  the name of that index.
-- Tables:    pg_class, pg_index, pg_inherits (read).
--
-- Housekeeping returns the space of the storage tables. log_epoch_is_over() depends on the identity of its table's row.
CREATE OR REPLACE FUNCTION pgcursus_internal.shrinkable_tables()
RETURNS TABLE (relation regclass, name text, primary_key text)
LANGUAGE sql STABLE
AS $$
  SELECT c.oid::regclass, c.relname::text, k.relname::text
    FROM pg_class c
    JOIN pg_index i ON i.indrelid = c.oid AND i.indisprimary
    JOIN pg_class k ON k.oid = i.indexrelid
   WHERE c.relnamespace = 'pgcursus_internal'::regnamespace AND c.relkind = 'r' AND c.relname <> 'log_epoch_marker'
     AND NOT EXISTS (SELECT FROM pg_inherits h WHERE c.oid IN (h.inhrelid, h.inhparent))
$$;
