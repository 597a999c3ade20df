-- reclaim_storage: while max_storage_bytes is exceeded, starts to empty the storage table with the most unneeded space.
--
-- Returns:   whether maintain_storage_tables() should continue at once.
-- Errors:    none.
-- Tables:    storage_over_limit (read), storage_tables (written), and as sample_table() and rotate_storage_table().
--
-- assess_storage_table() waits until half of a table is unneeded. Here a sixteenth of its rows is enough, or a quarter
-- of its file, which covers rows that were deleted individually. One table is emptied at a time, because its retained
-- records need space twice until it is truncated.
CREATE OR REPLACE FUNCTION pgcursus_internal.reclaim_storage()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _min_gain CONSTANT bigint := 262144::bigint;
  _storage  record;
BEGIN
  IF coalesce(pg_sequence_last_value('storage_over_limit'), 0) = 0
     OR EXISTS (SELECT FROM storage_tables s WHERE s.state IN ('moving', 'expired', 'released')) THEN
    RETURN false;
  END IF;
  SELECT s.table_number, s.state, m.retained_bytes INTO _storage
    FROM storage_tables s
   CROSS JOIN LATERAL storage_table_size(s.table_number) AS z (bytes)
   CROSS JOIN LATERAL sample_table(format('record_batches_%s', s.table_number)::regclass, 256, _has_batches => true) m
   WHERE (s.state = 'closed' OR s.state = 'newest' AND EXISTS (SELECT FROM storage_tables e WHERE e.state = 'empty'))
     AND z.bytes - m.retained_bytes >= _min_gain
     AND (m.retained_bytes < m.all_bytes / 16 * 15 OR m.retained_bytes < z.bytes / 4 * 3)
   ORDER BY z.bytes - m.retained_bytes DESC
   LIMIT 1;
  IF NOT FOUND THEN
    RETURN false;
  ELSIF _storage.state = 'newest' THEN
    RETURN rotate_storage_table(0, _force => true);
  END IF;
  UPDATE storage_tables s
     SET (state, due_at, needed_bytes, scanned_bytes, log_id, partition) =
         ('moving', clock_timestamp(), _storage.retained_bytes, 0, 0, -1)
   WHERE s.table_number = _storage.table_number;
  RETURN true;
END
$$;
