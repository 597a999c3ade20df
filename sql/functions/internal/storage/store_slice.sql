-- store_slice: saves the state of a storage table.
--
-- Arguments: _slice  its updated row of storage_tables.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (written).
CREATE OR REPLACE FUNCTION pgcursus.store_slice(_slice pgcursus.storage_tables)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  UPDATE storage_tables s
     SET (state, opened_at, closed_at, byte_count, due_at, needed_bytes, needed_since, scanned_bytes, log_id,
          partition, page) =
         (_slice.state, _slice.opened_at, _slice.closed_at, _slice.byte_count, _slice.due_at,
          _slice.needed_bytes, _slice.needed_since, _slice.scanned_bytes, _slice.log_id, _slice.partition,
          _slice.page)
   WHERE s.slice = _slice.slice
$$;
