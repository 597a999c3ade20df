-- next_storage_table: the empty storage table to which appends would rotate.
--
-- Arguments: none.
-- Returns:   its number; NULL if there is none.
-- Errors:    none.
-- Tables:    storage_tables (read).
--
-- It is never table 0, because a view on record_batches would include the other tables.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_storage_table()
RETURNS int
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT min(s.table_number) FROM storage_tables s WHERE s.state = 'empty' AND s.table_number > 0);
END
$$;
