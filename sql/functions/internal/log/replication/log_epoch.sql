-- log_epoch: the current log epoch.
--
-- Arguments: none.
-- Returns:   0 until the first crash, failover or restore.
-- Errors:    none.
-- Tables:    log_epochs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.log_epoch()
RETURNS int
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT max(e.epoch) FROM pgcursus_internal.log_epochs e);
END
$$;
