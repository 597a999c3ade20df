-- A scan of a storage table starts again after the table was rewritten; see resume_page_scan().

ALTER TABLE pgcursus_internal.storage_tables ADD COLUMN page_filenode oid;
COMMENT ON COLUMN pgcursus_internal.storage_tables.page_filenode IS 'Progress: the file to which page refers.';
