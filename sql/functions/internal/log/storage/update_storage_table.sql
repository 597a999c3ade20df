-- update_storage_table: saves the state of a storage table.
--
-- Arguments: _storage  its updated row of storage_tables.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (written).
--
-- The waits for old snapshots have their own writers: may_delete_batches() and postpone_truncation().
CREATE OR REPLACE FUNCTION pgcursus_internal.update_storage_table(_storage pgcursus_internal.storage_tables)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  UPDATE storage_tables s
     SET (state, step, step_began_at, due_at, log_id, partition, next_offset) =
         (_storage.state, _storage.step, _storage.step_began_at, _storage.due_at, _storage.log_id, _storage.partition,
          _storage.next_offset),
         (page, page_filenode, page_server_started_at) =
         (_storage.page, _storage.page_filenode, _storage.page_server_started_at),
         (has_retained_rows, has_removed_rows, clean_at, fingerprint, partial_fingerprint, needed_since) =
         (_storage.has_retained_rows, _storage.has_removed_rows, _storage.clean_at, _storage.fingerprint,
          _storage.partial_fingerprint, _storage.needed_since),
         (is_measured, measure_at, byte_count, row_bytes, needed_bytes, permanent_bytes, lifetime) =
         (_storage.is_measured, _storage.measure_at, _storage.byte_count, _storage.row_bytes, _storage.needed_bytes,
          _storage.permanent_bytes, _storage.lifetime)
   WHERE s.table_number = _storage.table_number
$$;
