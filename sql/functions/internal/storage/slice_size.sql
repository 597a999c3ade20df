-- slice_size: the disk space of a storage table, with its indexes and TOAST table.
--
-- Arguments: _slice  its number.
-- Returns:   bytes.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.slice_size(_slice int)
RETURNS bigint
LANGUAGE sql VOLATILE
AS $$
  SELECT pg_total_relation_size(format('pgcursus.record_batches_%s', _slice)::regclass)
$$;
