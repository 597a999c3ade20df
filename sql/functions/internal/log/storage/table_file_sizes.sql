-- table_file_sizes: the disk space of each table of the installation, with its indexes and TOAST table.
--
-- Returns:   is_rotated  whether it is a storage table, whose space returns by truncation.
-- Tables:    pg_class, pg_inherits (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.table_file_sizes()
RETURNS TABLE (relation regclass, bytes bigint, is_rotated boolean)
LANGUAGE sql VOLATILE
AS $$
  SELECT c.oid::regclass, pg_total_relation_size(c.oid), EXISTS (SELECT FROM pg_inherits i WHERE i.inhrelid = c.oid)
    FROM pg_class c
   WHERE c.relnamespace = 'pgcursus_internal'::regnamespace AND c.relkind = 'r'
$$;
