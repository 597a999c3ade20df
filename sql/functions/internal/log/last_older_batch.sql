-- last_older_batch: the last stored row of a partition, searched in every storage table. Only partition_tail() calls
-- it.
--
-- Arguments: _log_id, _partition.
-- Returns:   end_offset, peak_timestamp, end_position  as partition_tail(); NULL without a row. The row need not be the
--            end of the partition: a later one may have been truncated with its table.
-- Errors:    on a standby, as check_storage_snapshot().
-- Tables:    record_batches (read).
--
-- A function rather than a subquery, so that the older tables are locked and scanned only if the newest has no row of
-- the partition.
CREATE OR REPLACE FUNCTION pgcursus_internal.last_older_batch(_log_id bigint, _partition int)
RETURNS pgcursus_internal.older_batch
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _last older_batch;
BEGIN
  IF pg_is_in_recovery() THEN
    PERFORM FROM batch_storage_guard;
  END IF;
  SELECT b.last_offset + 1, next_peak(b.base_offset, b.last_offset, b.peak_timestamp), b.end_position
    INTO _last
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition
   ORDER BY b.base_offset DESC
   LIMIT 1;
  RETURN _last;
END
$$;
