-- log_epoch_is_over: whether the database was recovered, promoted or restored since the current log epoch began.
--
-- Arguments: none.
-- Returns:   true when records may have been lost, until begin_log_epoch() has run.
-- Errors:    feature_not_supported on a standby.
-- Tables:    log_epoch_marker (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.log_epoch_is_over()
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN NOT EXISTS (SELECT FROM pgcursus_internal.log_epoch_marker m WHERE m.table_oid = m.tableoid AND m.written_by = m.xmin);
END
$$;
