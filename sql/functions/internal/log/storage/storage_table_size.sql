-- storage_table_size: the disk space of a storage table, with its indexes and TOAST table.
--
-- Arguments: _storage  the number of the storage table.
-- Returns:   bytes.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.storage_table_size(_storage int)
RETURNS bigint
LANGUAGE sql VOLATILE
AS $$
  SELECT pg_total_relation_size(pgcursus_internal.storage_table(_storage))
$$;
