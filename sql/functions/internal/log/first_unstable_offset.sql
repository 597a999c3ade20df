-- first_unstable_offset: the first offset of a partition's oldest unresolved transaction, which is its last stable
-- offset.
--
-- Arguments: _log_id, _partition.
-- Returns:   the offset; no row if all transactions are resolved.
-- Errors:    none.
-- Tables:    transaction_partitions, stable_offset_floors (read).
--
-- No SET clause, so that PostgreSQL inlines the query. The view current_log_ends repeats it, because a view
-- calls functions with the rights of its reader.
CREATE OR REPLACE FUNCTION pgcursus_internal.first_unstable_offset(_log_id bigint, _partition int)
RETURNS TABLE (first_offset bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT x.first_offset
    FROM pgcursus_internal.transaction_partitions x
   WHERE x.log_id = _log_id AND x.partition = _partition AND NOT x.resolved
     AND x.first_offset >= coalesce((SELECT f.stable_offset
                                       FROM pgcursus_internal.stable_offset_floors f
                                      WHERE f.log_id = _log_id AND f.partition = _partition
                                      ORDER BY f.stable_offset DESC
                                      LIMIT 1), 0)
   ORDER BY x.first_offset
   LIMIT 1
$$;
