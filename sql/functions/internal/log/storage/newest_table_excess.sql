-- newest_table_excess: how far the newest storage table exceeds the average table size while no empty table is
-- available for rotation.
--
-- Arguments: none.
-- Returns:   the excess in bytes on disk; 0 if a table is empty.
-- Errors:    none.
-- Tables:    storage_tables (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.newest_table_excess()
RETURNS bigint
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT CASE WHEN bool_or(s.state = 'empty') THEN 0
              ELSE greatest(0, max(n.byte_count) - (sum(s.byte_count) + max(n.byte_count)) / count(*))::bigint
         END
    FROM storage_tables s
   CROSS JOIN (SELECT storage_table_size(w.table_number) AS byte_count
                 FROM storage_tables w
                WHERE w.state = 'newest') n
$$;
