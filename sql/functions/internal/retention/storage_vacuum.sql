-- Free pages in the storage tables: steering autovacuum, and estimating what it has freed.
--
-- Problem
--   The pages of deleted rows can be used again only after a VACUUM, which a function cannot run. Autovacuum waits until it has
--   counted enough dead rows, and a crash or a failover resets that count. Only an extension can read the free space map.
--
-- Design
--   request_vacuum() lowers a table's threshold to one dead row, and end_vacuum_request() resets it. reusable_bytes() derives the
--   free space from the table's last measurement and PostgreSQL's statistics.
--
-- Invariants
--   * A table for which an administrator has turned autovacuum off stays so.

-- needs_vacuum: whether a storage table has deleted rows whose pages may not be free yet.
CREATE OR REPLACE FUNCTION pgcursus_internal.needs_vacuum(_storage pgcursus_internal.storage_tables)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN greatest(_storage.deleted_bytes, _storage.byte_count - _storage.row_bytes) >= min_gain_bytes()
         AND (NOT was_vacuumed(_storage.table_number) OR dead_tuple_bytes(_storage.table_number) >= min_gain_bytes());
END
$$;

-- request_vacuum: has autovacuum process a storage table and its TOAST table at its next visit.
--
-- Errors:    disk_full. It does nothing while the table is being vacuumed.
-- Tables:    the storage table (altered; written and rolled back).
CREATE OR REPLACE FUNCTION pgcursus_internal.request_vacuum(_storage int)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _table CONSTANT regclass := storage_table(_storage);
  _class record;
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that a regclass is quoted
  SELECT c.reloptions, c.reltoastrelid INTO _class FROM pg_class c WHERE c.oid = _table;
  IF (_class.reloptions @> '{autovacuum_vacuum_threshold=0}') IS NOT TRUE THEN
    EXECUTE format('ALTER TABLE %s SET (autovacuum_vacuum_threshold = 0, autovacuum_vacuum_scale_factor = 0,
                    toast.autovacuum_vacuum_threshold = 0, toast.autovacuum_vacuum_scale_factor = 0)', _table);
  END IF;
  IF NOT was_vacuumed(_storage) AND least(pg_stat_get_dead_tuples(_table), pg_stat_get_dead_tuples(_class.reltoastrelid)) = 0 THEN
    BEGIN
      -- This leaves a dead row in both tables, because the payload does not compress.
      EXECUTE format($sql$
        INSERT INTO %s (log_id, partition, base_offset, last_offset, appended_at, record_count, byte_count, kind, idempotent, payloads)
        SELECT -1, 0, 0, 0, now(), 1, 0, batch_kind('data'), false, ARRAY[string_agg(sha512(int4send(n)), '')]
          FROM generate_series(1, 160) n$sql$, _table);
      RAISE SQLSTATE 'PC003';
    EXCEPTION WHEN SQLSTATE 'PC003' THEN
      NULL;
    END;
  END IF;
EXCEPTION WHEN lock_not_available THEN
  NULL;
END
$$;

-- end_vacuum_request: undoes request_vacuum(), unless the table is being vacuumed.
CREATE OR REPLACE FUNCTION pgcursus_internal.end_vacuum_request(_storage int)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that a regclass is quoted
  IF EXISTS (SELECT FROM pg_class c WHERE c.oid = storage_table(_storage) AND c.reloptions @> '{autovacuum_vacuum_threshold=0}') THEN
    EXECUTE format('ALTER TABLE %s RESET (autovacuum_vacuum_threshold, autovacuum_vacuum_scale_factor,
                    toast.autovacuum_vacuum_threshold, toast.autovacuum_vacuum_scale_factor)', storage_table(_storage));
  END IF;
EXCEPTION WHEN lock_not_available THEN
  NULL;
END
$$;

-- reusable_bytes: estimates how much a storage table can receive without growing.
--
-- Arguments: _storage  its row of storage_tables.
-- Returns:   most of the space of the deleted rows that VACUUM has removed; 0 unless the table is closed, and a move lacks space.
-- Tables:    disk_budget (read), and as was_vacuumed() and dead_tuple_bytes().
CREATE OR REPLACE FUNCTION pgcursus_internal.reusable_bytes(_storage pgcursus_internal.storage_tables)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _margin CONSTANT bigint := _storage.byte_count / 32 + 131072;  -- index entries and partly filled pages
  _bytes  bigint;
BEGIN
  IF _storage.state <> 'closed' OR _storage.needed_bytes IS NULL OR NOT was_vacuumed(_storage.table_number)
     OR (SELECT b.lacked_bytes IS NULL FROM disk_budget b) THEN
    RETURN 0::bigint;
  END IF;
  _bytes := least(_storage.byte_count, storage_table_size(_storage.table_number));  -- VACUUM may have cut off the end
  RETURN greatest(_bytes - _storage.row_bytes - dead_tuple_bytes(_storage.table_number) - _margin, 0);
END
$$;

-- was_vacuumed (private): whether PostgreSQL's statistics show a VACUUM of a storage table and of its TOAST table.
--
-- Arguments: _storage  the number of the table.
-- Tables:    pg_class (read).
--
-- A crash or a failover resets the statistics. Until the next VACUUM, they then lack the rows that were deleted before.
CREATE OR REPLACE FUNCTION pgcursus_internal.was_vacuumed(_storage int)
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT bool_and(pg_stat_get_vacuum_count(r.oid) + pg_stat_get_autovacuum_count(r.oid) > 0)
    FROM pg_class t, unnest(ARRAY[t.oid, t.reltoastrelid]) AS r (oid)
   WHERE t.oid = pgcursus_internal.storage_table(_storage)
$$;

-- dead_tuple_bytes (private): estimates the space of a storage table's deleted rows that VACUUM has not removed yet.
--
-- Arguments: _storage  the number of the table.
-- Returns:   bytes in the heap and the TOAST table.
-- Errors:    none.
-- Tables:    pg_class (read).
--
-- It includes the deletions that this session has not reported yet. A tuple has at most a quarter of a page.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_tuple_bytes(_storage int)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN (SELECT sum(d.tuples * least(2048, pg_relation_size(c.oid) / greatest(c.reltuples::bigint, d.tuples, 1)))::bigint
            FROM pg_class t
            JOIN pg_class c ON c.oid IN (t.oid, t.reltoastrelid)
           CROSS JOIN LATERAL (SELECT pg_stat_get_dead_tuples(c.oid) + pg_stat_get_xact_tuples_deleted(c.oid)) AS d (tuples)
           WHERE t.oid = storage_table(_storage));
END
$$;
