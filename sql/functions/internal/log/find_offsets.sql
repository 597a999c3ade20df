-- find_offsets: the bounds of partitions and their offsets for timestamps (Kafka's ListOffsets).
--
-- Arguments: _log_ids, _partitions  one element per lookup;
--            _times  Unix milliseconds: find the first record at or after this time. NULL: no search;
--              9223372036854775807: find the record with the maximum timestamp.
-- Returns:   one row per lookup, in order; `ordinal` is its index from 1, and the only value for an unknown partition.
--            found_offset, found_time  NULL if no record matches; end_offset  the high watermark;
--            leader_epoch  the current leader epoch; offset_epoch  the epoch of found_offset, or else of
--              earliest_offset;
--            is_catching_up  the high watermark is below the end of an earlier epoch, so it may once have been higher.
-- Errors:    none.
-- Tables:    partition_states, record_batches, transaction_partitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.find_offsets(_log_ids bigint[], _partitions int[], _times bigint[])
RETURNS TABLE (
  ordinal int, earliest_offset bigint, end_offset bigint, stable_offset bigint, found_offset bigint, found_time bigint,
  leader_epoch int, offset_epoch int, is_catching_up boolean)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT q.ordinal::int, p.earliest_offset, ends.high_watermark, least(undecided.first_offset, ends.committed_limit),
         found.found_offset, time_of_record(q.log_id, q.partition, found.found_offset),
         ((SELECT log_epoch()) + p.leader_epoch)::int,
         CASE WHEN p.log_id IS NOT NULL
              THEN greatest(epoch_of_offset(q.log_id, q.partition, coalesce(found.found_offset, p.earliest_offset)),
                            p.first_epoch) END,
         EXISTS (SELECT FROM log_epoch_ends e
                  WHERE e.log_id = q.log_id AND e.partition = q.partition AND e.end_offset > ends.high_watermark)
    FROM unnest(_log_ids, _partitions, _times) WITH ORDINALITY AS q (log_id, partition, wanted, ordinal)
    LEFT JOIN partition_states p USING (log_id, partition)
    LEFT JOIN LATERAL partition_tail(q.log_id, q.partition) ends ON true
    LEFT JOIN LATERAL first_unstable_offset(q.log_id, q.partition) undecided ON true
    LEFT JOIN LATERAL (
      SELECT CASE WHEN q.wanted = 9223372036854775807 THEN offset_of_max_timestamp(q.log_id, q.partition)
                  ELSE offset_at_timestamp(q.log_id, q.partition, q.wanted) END AS found_offset
       WHERE q.wanted IS NOT NULL AND p.log_id IS NOT NULL
      OFFSET 0) found ON true  -- not flattened, which would search once for each use of found_offset
   ORDER BY q.ordinal
$$;
