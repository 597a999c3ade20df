-- store_slice: saves the state of a storage table.
--
-- Arguments: _slice  its updated row of batch_slices.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    batch_slices (written).
CREATE OR REPLACE FUNCTION pgcursus.store_slice(_slice pgcursus.batch_slices)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  UPDATE batch_slices s
     SET (state, opened_at, closed_at, byte_count, due_at, needed_bytes, needed_since, looked_bytes, log_id,
          partition, page) =
         (_slice.state, _slice.opened_at, _slice.closed_at, _slice.byte_count, _slice.due_at,
          _slice.needed_bytes, _slice.needed_since, _slice.looked_bytes, _slice.log_id, _slice.partition,
          _slice.page)
   WHERE s.slice = _slice.slice
$$;
