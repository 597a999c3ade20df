-- storage_table: the relation of a storage table.
--
-- Arguments: _storage  its number.
-- Returns:   record_batches_N, or record_batches for 0. That is the parent of the others, so name it with ONLY.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.storage_table(_storage int)
RETURNS regclass
LANGUAGE sql STABLE
AS $$
  SELECT CASE _storage WHEN 0 THEN 'pgcursus_internal.record_batches'
                       ELSE 'pgcursus_internal.record_batches_' || _storage::text END::regclass
$$;
