-- create_remote_store: inserts the row of remote_store, unless it exists.
--
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    remote_store (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.create_remote_store()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  INSERT INTO remote_store (state, changed_at, checked_at, database_identity, run_identity)
  SELECT 'foreign', '-infinity', clock_timestamp(), i.* FROM server_identity() i
      ON CONFLICT DO NOTHING;
END
$$;
