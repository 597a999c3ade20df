-- newest_batches_table: the storage table that the view newest_batches points at.
--
-- Arguments: none.
-- Returns:   its number.
-- Errors:    none.
-- Tables:    storage_tables (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.newest_batches_table()
RETURNS int
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT s.table_number
    FROM storage_tables s
   WHERE storage_table(s.table_number) IN (
           SELECT d.refobjid
             FROM pg_rewrite r
             JOIN pg_depend d ON d.classid = 'pg_rewrite'::regclass AND d.objid = r.oid
            WHERE r.ev_class = 'newest_batches'::regclass AND d.refclassid = 'pg_class'::regclass)
$$;
