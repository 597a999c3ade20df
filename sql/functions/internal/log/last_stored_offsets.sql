-- last_stored_offsets: the last offset of the last stored row of several partitions. Only partition_bounds() calls it.
--
-- Arguments: _log_ids, _partitions  the partitions, as parallel arrays.
-- Returns:   one element per pair, in order; NULL without a row. See partition_tail() for how it relates to the end.
-- Errors:    none.
-- Tables:    newest_batches, record_batches and each storage table (read).
--
-- The older tables are locked only if a partition has no row in the newest, and a table without a row of these logs is
-- skipped. A query on record_batches would search all nine for each partition. Every search runs backwards, because
-- a log begins with its deleted rows.
CREATE OR REPLACE FUNCTION pgcursus_internal.last_stored_offsets(_log_ids bigint[], _partitions int[])
RETURNS bigint[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _logs    CONSTANT bigint[] := ARRAY(SELECT DISTINCT unnest(_log_ids));
  _offsets CONSTANT bigint[] := ARRAY(
    SELECT CASE WHEN (SELECT true FROM newest_batches b WHERE b.log_id = ANY (_logs)
                       ORDER BY b.log_id DESC, b.partition DESC, b.base_offset DESC LIMIT 1)
                THEN (SELECT b.last_offset FROM newest_batches b WHERE b.log_id = w.log_id AND b.partition = w.partition
                       ORDER BY b.base_offset DESC LIMIT 1) END
      FROM unnest(_log_ids, _partitions) WITH ORDINALITY AS w (log_id, partition, ordinal)
     ORDER BY w.ordinal);
BEGIN
  IF array_position(_offsets, NULL) IS NULL THEN
    RETURN _offsets;
  END IF;
  RETURN ARRAY(
    WITH stored AS NOT MATERIALIZED (
      SELECT 0 AS table_number, * FROM ONLY record_batches
      UNION ALL SELECT 1, * FROM record_batches_1 UNION ALL SELECT 2, * FROM record_batches_2
      UNION ALL SELECT 3, * FROM record_batches_3 UNION ALL SELECT 4, * FROM record_batches_4
      UNION ALL SELECT 5, * FROM record_batches_5 UNION ALL SELECT 6, * FROM record_batches_6
      UNION ALL SELECT 7, * FROM record_batches_7 UNION ALL SELECT 8, * FROM record_batches_8
    ), used AS MATERIALIZED (
      SELECT n.table_number
        FROM generate_series(0, 8) AS n (table_number)
       WHERE (SELECT true FROM stored b WHERE b.table_number = n.table_number AND b.log_id = ANY (_logs)
               ORDER BY b.log_id DESC, b.partition DESC, b.base_offset DESC LIMIT 1))
    SELECT CASE WHEN w.last_offset IS NOT NULL OR NOT EXISTS (SELECT FROM used) THEN w.last_offset
                ELSE (SELECT b.last_offset FROM stored b
                       WHERE b.table_number = ANY (ARRAY(SELECT u.table_number FROM used u))
                         AND b.log_id = w.log_id AND b.partition = w.partition
                       ORDER BY b.base_offset DESC LIMIT 1) END
      FROM unnest(_log_ids, _partitions, _offsets) WITH ORDINALITY AS w (log_id, partition, last_offset, ordinal)
     ORDER BY w.ordinal);
END
$$;
