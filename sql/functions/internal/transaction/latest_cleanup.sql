-- latest_cleanup: the one row of transaction_cleanup, for those who read it often.
--
-- Arguments: none.
-- Returns:   the row.
-- Errors:    none.
-- Tables:    transaction_cleanup (read).
--
-- Backwards, so that it meets no old version. Without settings, so that PostgreSQL puts the query in place of the call.
CREATE OR REPLACE FUNCTION pgcursus.latest_cleanup()
RETURNS SETOF pgcursus.transaction_cleanup
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT c.* FROM pgcursus.transaction_cleanup c ORDER BY c.looked_at DESC LIMIT 1
$$;
