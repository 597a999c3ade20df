-- room_for_move: the free pages that can receive the rows of a storage table on a full disk.
--
-- Arguments: _storage  the number of the table.
-- Returns:   the sum of reusable_bytes() over the other tables.
-- Errors:    none.
-- Tables:    storage_tables (read), and as reusable_bytes().
CREATE OR REPLACE FUNCTION pgcursus_internal.room_for_move(_storage int)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN (SELECT sum(reusable_bytes(s))::bigint FROM storage_tables s WHERE s.table_number <> _storage);
END
$$;
