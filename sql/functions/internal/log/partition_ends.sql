-- partition_ends: the high watermarks of several partitions, of one snapshot.
--
-- Arguments: _log_ids, _partitions   two arrays of one length.
-- Returns:   a row for each pair; end_offset is NULL when no topic has that log (any more). A key-value bucket ends behind its
--            last revision.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, record_batches, kv_buckets, kv_entries (read).
--
-- The broker's slow look at what its long polls wait for: one query for all of them.
CREATE OR REPLACE FUNCTION pgcursus.partition_ends(_log_ids bigint[], _partitions int[])
RETURNS TABLE (log_id bigint, partition int, end_offset bigint)
LANGUAGE sql STABLE SECURITY DEFINER ROWS 100
SET search_path = pgcursus, pg_catalog, pg_temp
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
