-- latest_cleanup: reads the single row of transaction_cleanup.
--
-- Arguments: none.
-- Returns:   the row.
-- Errors:    none.
-- Tables:    transaction_cleanup (read).
--
-- The backward index scan avoids dead row versions. No SET clause, so that PostgreSQL inlines the query.
CREATE OR REPLACE FUNCTION pgcursus_internal.latest_cleanup()
RETURNS SETOF pgcursus_internal.transaction_cleanup
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT c.* FROM pgcursus_internal.transaction_cleanup c ORDER BY c.checked_at DESC LIMIT 1
$$;
