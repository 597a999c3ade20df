-- storage_table_partitions: the next partitions that have rows in a storage table, with their retained size.
--
-- Arguments: _storage  the number of the storage table; _log_id, _partition  start after this partition.
-- Returns:   up to 500 partitions, in order. earliest  the log start offset; NULL if no topic has the log;
--            needed_bytes  estimated from the segments; 1 TiB if they are not measured yet; 0 if nothing is retained.
-- Errors:    none.
-- Tables:    the storage table, topic_definitions, partition_states, cleaner_states, log_segments (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.storage_table_partitions(_storage int, _log_id bigint, _partition int)
RETURNS TABLE (log_id bigint, partition int, earliest bigint, needed_bytes bigint)
LANGUAGE plpgsql VOLATILE ROWS 500
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN QUERY EXECUTE format($sql$
    WITH RECURSIVE here (log_id, partition, n) AS (
      (SELECT b.log_id, b.partition, 1
         FROM %1$I b
        WHERE (b.log_id, b.partition) > ($1, $2)
        ORDER BY b.log_id, b.partition
        LIMIT 1)
      UNION ALL
      SELECT f.log_id, f.partition, h.n + 1
        FROM here h
       CROSS JOIN LATERAL (
             SELECT b.log_id, b.partition
               FROM %1$I b
              WHERE (b.log_id, b.partition) > (h.log_id, h.partition)
              ORDER BY b.log_id, b.partition
              LIMIT 1) f
       WHERE h.n < 500)
    SELECT h.log_id, h.partition, p.earliest_offset,
           CASE WHEN l.last_offset < p.earliest_offset OR p.log_id IS NULL THEN 0
                WHEN u.log_id IS NULL THEN 1099511627776
                ELSE 1 + coalesce((
                  SELECT sum(s.byte_count * (least(s.end_offset, l.last_offset + 1)
                                             - greatest(s.base_offset, f.base_offset))::numeric
                             / (s.end_offset - s.base_offset))::bigint
                    FROM (SELECT c.base_offset, c.end_offset, c.byte_count
                            FROM log_segments c
                           WHERE c.log_id = h.log_id AND c.partition = h.partition
                             AND c.base_offset >= p.earliest_offset AND c.base_offset <= l.last_offset
                          UNION ALL
                          SELECT u.active_base, u.measured_offset, u.active_bytes
                           WHERE u.active_base <= l.last_offset) s
                   WHERE s.end_offset > f.base_offset), 0)
           END
      FROM here h
     CROSS JOIN LATERAL (
           SELECT b.base_offset
             FROM %1$I b
            WHERE b.log_id = h.log_id AND b.partition = h.partition
            ORDER BY b.base_offset
            LIMIT 1) f
     CROSS JOIN LATERAL (
           SELECT b.last_offset
             FROM %1$I b
            WHERE b.log_id = h.log_id AND b.partition = h.partition
            ORDER BY b.base_offset DESC
            LIMIT 1) l
      LEFT JOIN LATERAL (  -- OFFSET 0: one lookup for each partition, whatever the statistics
           SELECT s.log_id, s.earliest_offset
             FROM topic_definitions t, partition_states s
            WHERE t.log_id = h.log_id AND s.log_id = h.log_id AND s.partition = h.partition
           OFFSET 0) p ON true
      LEFT JOIN LATERAL (
           SELECT c.*
             FROM cleaner_states c
            WHERE c.log_id = h.log_id AND c.partition = h.partition AND c.measured_offset > l.last_offset
           OFFSET 0) u ON true
     ORDER BY h.n$sql$, format('record_batches_%s', _storage)) USING _log_id, _partition;
END
$$;
