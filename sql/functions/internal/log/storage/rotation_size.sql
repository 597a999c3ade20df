-- rotation_size: the size at which the newest storage table is closed.
--
-- Arguments: _table_bytes  the minimum.
-- Returns:   bytes.
-- Errors:    none.
-- Tables:    storage_tables (read).
--
-- It is the share of the appended rows that leaves one table empty, so these tables end up about equally large, whatever the
-- write rate and retention. Tables of long-lived rows do not count: they would make the others large and slow to expire.
CREATE OR REPLACE FUNCTION pgcursus_internal.rotation_size(_table_bytes bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT greatest(_table_bytes, sum(s.byte_count) FILTER (WHERE s.state <> 'newest') / greatest(count(*) - 2, 2))::bigint
            FROM storage_tables s
           WHERE s.table_number > 0 AND s.lifetime IS NULL AND NOT s.has_moved_rows);
END
$$;
