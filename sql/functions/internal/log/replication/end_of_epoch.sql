-- end_of_epoch: where the log that a client saw in a leader epoch diverges from the present log (KIP-101, KIP-279).
--
-- Arguments: _log_id, _partition;
--            _leader_epoch  0 or more. It may be an epoch that was itself lost in a failover or restore.
-- Returns:   epoch       the greatest log epoch of this database that is not above _leader_epoch;
--            end_offset  where it ended in the partition; NULL for the current log epoch; 0 if the topic was
--                        truncated after _leader_epoch.
-- Errors:    none.
-- Tables:    log_epochs, log_epoch_ends, partition_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.end_of_epoch(
  _log_id bigint, _partition int, _leader_epoch int, OUT epoch int, OUT end_offset bigint)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  epoch := (SELECT max(e.epoch) FROM pgcursus_internal.log_epochs e WHERE e.epoch <= _leader_epoch);
  IF _leader_epoch < (SELECT p.first_epoch FROM pgcursus_internal.partition_states p
                       WHERE p.log_id = _log_id AND p.partition = _partition) THEN
    end_offset := 0;
  ELSIF epoch < pgcursus_internal.log_epoch() THEN
    end_offset := (SELECT coalesce(min(e.end_offset), 0)
                     FROM pgcursus_internal.log_epoch_ends e
                    WHERE e.log_id = _log_id AND e.partition = _partition AND e.epoch = end_of_epoch.epoch);
  END IF;
END
$$;
