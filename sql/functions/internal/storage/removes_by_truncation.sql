-- removes_by_truncation: whether expired records are left until their storage table is truncated.
--
-- Arguments: none.
-- Returns:   true if a table is closed, or rotation happened within the last day. A database that fills less than one
--            table a day deletes row by row, and VACUUM reclaims the space.
-- Errors:    none.
-- Tables:    storage_tables (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.removes_by_truncation()
RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT bool_or(s.closed_at IS NOT NULL OR s.opened_at > clock_timestamp() - interval '1 day') IS TRUE
    FROM storage_tables s
$$;
