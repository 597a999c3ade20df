-- A table that is restored on another server can have its old file number; see resume_page_scan().

ALTER TABLE pgcursus_internal.storage_tables ADD COLUMN page_server_started_at timestamptz;
COMMENT ON COLUMN pgcursus_internal.storage_tables.page_server_started_at IS 'Progress: the start of the server that has that file.';
