-- update_storage_table: saves the state of a storage table.
--
-- Arguments: _storage  its updated row of storage_tables.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.update_storage_table(_storage pgcursus_internal.storage_tables)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  UPDATE storage_tables s
     SET (state, opened_at, closed_at, byte_count, due_at, needed_bytes, needed_since, scanned_bytes, log_id,
          partition, page) =
         (_storage.state, _storage.opened_at, _storage.closed_at, _storage.byte_count, _storage.due_at,
          _storage.needed_bytes, _storage.needed_since, _storage.scanned_bytes, _storage.log_id, _storage.partition,
          _storage.page)
   WHERE s.table_number = _storage.table_number
$$;
