-- lock_cleaner_state: locks and returns a partition's cleaner state, which tracks retention and compaction.
--
-- Arguments: _log_id, _partition.
-- Returns:   cleaner  the state, created if necessary; NULL if the partition is locked or does not exist;
--            earliest  the local log start offset.
-- Errors:    none.
-- Tables:    partition_states (locked), cleaner_states (read, written).
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_cleaner_state(
  _log_id bigint, _partition int, OUT cleaner pgcursus_internal.cleaner_states, OUT earliest bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  SELECT p.earliest_offset INTO earliest
    FROM partition_states p
   WHERE p.log_id = _log_id AND p.partition = _partition
     FOR NO KEY UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  INSERT INTO cleaner_states (log_id, partition, active_base, measured_offset, removed_offset)
  VALUES (_log_id, _partition, earliest, earliest, 0)
      ON CONFLICT DO NOTHING;
  SELECT u.* INTO cleaner FROM cleaner_states u WHERE u.log_id = _log_id AND u.partition = _partition;
END
$$;
