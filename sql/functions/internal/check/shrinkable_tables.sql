-- shrinkable_tables: lists the tables that shrink_table() can rewrite.
--
-- Returns:   relation, name; primary_key  the name of that index.
-- Tables:    pg_class, pg_index, pg_inherits (read).
--
-- Housekeeping returns the space of the storage tables. log_epoch_is_over() depends on the identity of its table's row.
CREATE OR REPLACE FUNCTION pgcursus_internal.shrinkable_tables()
RETURNS TABLE (relation regclass, name text, primary_key text)
LANGUAGE sql STABLE
AS $$
  SELECT c.oid::regclass, c.relname::text, k.relname::text
    FROM pg_class c
    JOIN pg_index i ON i.indrelid = c.oid AND i.indisprimary
    JOIN pg_class k ON k.oid = i.indexrelid
   WHERE c.relnamespace = 'pgcursus_internal'::regnamespace AND c.relkind = 'r' AND c.relname <> 'log_epoch_marker'
     AND NOT EXISTS (SELECT FROM pg_inherits h WHERE c.oid IN (h.inhrelid, h.inhparent))
$$;
