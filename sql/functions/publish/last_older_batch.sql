-- last_older_batch: the last stored row of a partition, searched in every slice. Only partition_tail() calls it.
--
-- Arguments: _log_id, _partition.
-- Returns:   at most one row. It need not be the end of the partition: a later row may have been removed with its slice.
-- Errors:    on a standby, as check_slice_snapshot().
-- Tables:    record_batches (read).
--
-- A function rather than a subquery, so that the older slices are locked and scanned only when the newest slice has no
-- row of the partition.
CREATE OR REPLACE FUNCTION pgcursus.last_older_batch(_log_id bigint, _partition int)
RETURNS TABLE (base_offset bigint, last_offset bigint, byte_count int, peak_timestamp bigint)
LANGUAGE plpgsql STABLE ROWS 1
SET search_path = pgcursus, pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
BEGIN
  IF pg_is_in_recovery() THEN
    PERFORM FROM batch_slice_guard;
  END IF;
  RETURN QUERY
  SELECT b.base_offset, b.last_offset, b.byte_count, b.peak_timestamp
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition
   ORDER BY b.base_offset DESC
   LIMIT 1;
END
$$;
