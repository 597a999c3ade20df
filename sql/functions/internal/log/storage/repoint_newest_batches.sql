-- repoint_newest_batches: points the view newest_batches at the storage table whose state is newest.
--
-- Arguments: none.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (read), newest_batches (replaced).
--
-- raise_sequences() also calls it before a broker starts serving, because logical replication does not copy views. A
-- view that points at an empty table comes from a pg_dump that raced with a rotation. It is left alone: appends may go
-- there, and rotate_storage_table() records the rotation.
CREATE OR REPLACE FUNCTION pgcursus_internal.repoint_newest_batches()
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _newest int := (SELECT s.table_number FROM storage_tables s WHERE s.state = 'newest');
BEGIN
  IF EXISTS (SELECT FROM storage_tables s WHERE s.table_number = newest_batches_table() AND s.state NOT IN ('newest', 'empty')) THEN
    EXECUTE format('CREATE OR REPLACE VIEW newest_batches AS SELECT * FROM record_batches_%s', _newest);
  END IF;
END
$$;
