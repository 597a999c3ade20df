-- partition_tail: what the next row of a partition needs to know of the last one.
--
-- Arguments: _log_id, _partition.
-- Returns:   end_offset      the next offset;
--            peak_timestamp  what the next row's begins with (record_batches.peak_timestamp): the greatest time so
--                            far among the same 65536 offsets; NULL: the row is the first there;
--            appended_at     of the last row, for is_pause().
--            No row when the newest slice has none of the partition: then older_tail() knows.
-- Errors:    none.
-- Tables:    newest_batches (read).
--
-- PostgreSQL puts the query in place of the call, which it would not do if the function had settings.
CREATE OR REPLACE FUNCTION pgcursus.partition_tail(_log_id bigint, _partition int)
RETURNS TABLE (end_offset bigint, peak_timestamp bigint, appended_at timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT b.last_offset + 1,
         -- A row that does not know its own may hide any time.
         CASE WHEN (b.base_offset >> 16) = ((b.last_offset + 1) >> 16)
              THEN coalesce(b.peak_timestamp, 9223372036854775807) END,
         b.appended_at
    FROM pgcursus.newest_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition
   ORDER BY b.base_offset DESC
   LIMIT 1
$$;
