-- storage_table_partitions: the next partitions that have rows in a storage table.
--
-- Arguments: _storage  its row of storage_tables. The search starts at its log_id, partition and next_offset.
-- Returns:   up to 100 partitions, in order:
--            first_offset       the base offset of the first row from there on;
--            has_retained_rows  a row reaches the log start offset;
--            has_removed_rows   a row can be erased;
--            removed_offset, is_permanent  as partition_lifetime(); NULL if the log has been removed;
--            fingerprint        changes when rows are removed from the log or deleted from the table.
-- Errors:    none.
-- Tables:    the storage table (read), and as partition_lifetime().
CREATE OR REPLACE FUNCTION pgcursus_internal.storage_table_partitions(_storage pgcursus_internal.storage_tables)
RETURNS TABLE (log_id bigint, partition int, first_offset bigint, has_retained_rows boolean, has_removed_rows boolean,
               removed_offset bigint, is_permanent boolean, fingerprint bigint)
LANGUAGE plpgsql VOLATILE ROWS 100
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that a regclass is quoted
  RETURN QUERY EXECUTE format($sql$
    WITH RECURSIVE first_rows AS (
      (SELECT b.log_id, b.partition, b.base_offset, b.last_offset, 1 AS n
         FROM ONLY %1$s b
        WHERE (b.log_id, b.partition, b.base_offset) >= ($1, $2, $3)
        ORDER BY b.log_id, b.partition, b.base_offset
        LIMIT 1)
      UNION ALL
      SELECT r.*, f.n + 1
        FROM first_rows f
       CROSS JOIN LATERAL (
             SELECT b.log_id, b.partition, b.base_offset, b.last_offset
               FROM ONLY %1$s b
              WHERE (b.log_id, b.partition) > (f.log_id, f.partition)
              ORDER BY b.log_id, b.partition, b.base_offset
              LIMIT 1) r
       WHERE f.n < 100)
    SELECT f.log_id, f.partition, f.base_offset, (l.last_offset >= p.earliest_offset) IS TRUE,
           (f.last_offset < p.removed_offset) IS NOT FALSE, p.removed_offset, p.is_permanent,
           hashtextextended(ROW(f.log_id, f.partition, f.base_offset, l.last_offset, p.is_permanent, p.compaction,
                                least(greatest(f.base_offset, p.earliest_offset), l.last_offset + 1))::text, 0)
      FROM first_rows f
     CROSS JOIN LATERAL (
           SELECT b.last_offset
             FROM ONLY %1$s b
            WHERE b.log_id = f.log_id AND b.partition = f.partition
            ORDER BY b.base_offset DESC
            LIMIT 1) l
      LEFT JOIN LATERAL partition_lifetime(f.log_id, f.partition) p ON true
     ORDER BY f.n$sql$, storage_table(_storage.table_number))
    USING _storage.log_id, _storage.partition, _storage.next_offset;
END
$$;
