-- partition_ends: the high watermarks of several partitions, in one snapshot.
--
-- Arguments: _log_ids, _partitions  the partitions, as parallel arrays.
-- Returns:   one row per pair; end_offset is NULL if no topic has the log. For a key-value bucket it is the last
--            revision plus one.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, record_batches, kv_buckets, kv_entries (read).
--
-- A broker calls it to poll for all its delayed fetches at once.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_ends(_log_ids bigint[], _partitions int[])
RETURNS TABLE (log_id bigint, partition int, end_offset bigint)
LANGUAGE sql STABLE SECURITY DEFINER ROWS 100
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT w.log_id, w.partition,
         CASE WHEN EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = w.log_id)
              THEN (SELECT p.high_watermark FROM partition_tail(w.log_id, w.partition) p)
              ELSE (SELECT coalesce((SELECT t.revision FROM kv_tail(b.bucket_id) t), 0) + 1
                      FROM kv_buckets b
                     WHERE b.bucket_id = w.log_id)
          END
    FROM unnest(_log_ids, _partitions) AS w (log_id, partition)
$$;
