-- begin_storage_step: ends the work in progress on a storage table, and makes the next step due.
--
-- Arguments: _storage  the number of the table; _state, _step  its new state and step. With step NULL, a newest or closed
--            table is assessed.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_storage_step(_storage int, _state text, _step text DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  UPDATE storage_tables s
     SET (state, step, step_began_at, due_at) = (_state, _step, clock_timestamp(), clock_timestamp()),
         (log_id, partition, next_offset, page) = (0, 0, 0, 0),
         (move_xid, move_checked_at, move_until) = (NULL, NULL, NULL),
         needed_bytes = CASE WHEN s.step = 'measure' THEN NULL ELSE s.needed_bytes END  -- a partial sum
   WHERE s.table_number = _storage;
END
$$;
