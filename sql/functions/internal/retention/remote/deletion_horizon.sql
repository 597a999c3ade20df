-- deletion_horizon: the time before which an object must have been retired in order to be deleted.
--
-- Returns:   NULL if the database has no store.
-- Errors:    none.
-- Tables:    remote_store (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.deletion_horizon()
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT now() - bounded_interval(s.delete_delay_ms) FROM remote_store s);
END
$$;
