-- record_epoch_end: records where a log epoch ended in a partition. This is needed when an SQL client appends after a
-- crash, failover or restore, before any broker has connected and begun the next epoch.
--
-- Arguments: _log_id, _partition  a partition that the caller has locked; _end_offset  its end before the append.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    log_epoch_marker, log_epochs (read), log_epoch_ends (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.record_epoch_end(_log_id bigint, _partition int, _end_offset bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF NOT pgcursus_internal.log_epoch_is_over() THEN
    RETURN;
  END IF;
  -- Checked again, in the snapshot that reads the epoch: a broker may have begun the next one.
  INSERT INTO pgcursus_internal.log_epoch_ends (log_id, partition, epoch, by_append, end_offset)
  SELECT _log_id, _partition, pgcursus_internal.log_epoch(), true, _end_offset
   WHERE pgcursus_internal.log_epoch_is_over()
      ON CONFLICT DO NOTHING;
END
$$;
