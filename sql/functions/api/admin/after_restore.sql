-- after_restore: tells clients that the database has gone back to an earlier moment. For administrators, once after a
-- backup was restored and before the brokers start.
--
-- Arguments: none.
-- Returns:   the number of partitions.
-- Errors:    none.
-- Tables:    delegation_tokens (written), and as begin_log_epoch().
--
-- Offsets after the restored end will be assigned again, to other records, so every leader epoch rises. Brokers detect most
-- restores themselves, but not a copy of a server that was shut down. All delegation tokens are revoked, because some may
-- have been revoked since the backup.
CREATE OR REPLACE FUNCTION pgcursus.after_restore()
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  LOCK TABLE log_epoch_marker IN EXCLUSIVE MODE;
  PERFORM begin_log_epoch();
  DELETE FROM delegation_tokens;
  RETURN (SELECT count(*) FROM partition_states);
END
$$;
