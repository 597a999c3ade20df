-- resume_page_scan: finds the page at which the scan of a storage table continues.
--
-- Arguments: _storage  its row of storage_tables.
-- Returns:   that row, with a page that is valid until the transaction ends.
-- Errors:    none.
-- Tables:    the storage table (locked).
--
-- A restore from a dump, VACUUM FULL and CLUSTER put the rows on other pages of a new file. The scan then starts again.
-- It also does on another server or after a restart, because new clusters give a restored table the same file number.
CREATE OR REPLACE FUNCTION pgcursus_internal.resume_page_scan(_storage pgcursus_internal.storage_tables)
RETURNS pgcursus_internal.storage_tables
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _table CONSTANT regclass := storage_table(_storage.table_number);
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that a regclass is quoted
  EXECUTE format('LOCK TABLE ONLY %s IN ACCESS SHARE MODE', _table);
  IF _storage.page_filenode IS DISTINCT FROM pg_relation_filenode(_table)
     OR _storage.page_server_started_at IS DISTINCT FROM pg_postmaster_start_time() THEN
    _storage.page_filenode := pg_relation_filenode(_table);
    _storage.page_server_started_at := pg_postmaster_start_time();
    _storage.page := 0;
  END IF;
  RETURN _storage;
END
$$;
