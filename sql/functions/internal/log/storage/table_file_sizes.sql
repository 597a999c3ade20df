-- table_file_sizes: the disk space of each table of the installation, with its indexes and TOAST table.
--
-- Returns:   is_rotated  whether it is a storage table, whose space returns by truncation.
-- Tables:    pg_class, storage_tables (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.table_file_sizes()
RETURNS TABLE (relation regclass, bytes bigint, is_rotated boolean)
LANGUAGE sql VOLATILE
AS $$
  SELECT c.oid::regclass, pg_total_relation_size(c.oid),
         c.oid IN (SELECT pgcursus_internal.storage_table(s.table_number) FROM pgcursus_internal.storage_tables s)
    FROM pg_class c
   WHERE c.relnamespace = 'pgcursus_internal'::regnamespace AND c.relkind = 'r'
$$;
