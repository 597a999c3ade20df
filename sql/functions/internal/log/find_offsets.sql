-- find_offsets: the bounds of partitions and their offsets for timestamps (Kafka's ListOffsets).
--
-- Arguments: _log_ids, _partitions  one element per lookup;
--            _times  Unix milliseconds: find the first record at or after this time. NULL: no search;
--              9223372036854775807: find the record with the maximum timestamp; -4: the local log start offset (KIP-405);
--              -5: the last uploaded offset (KIP-1005); -6: the first one that is not uploaded (KIP-1023).
-- Returns:   one row per lookup, in order; `ordinal` is its index from 1, and the only value for an unknown partition.
--            found_offset, found_time  NULL if no local record matches; end_offset  the high watermark;
--            leader_epoch  the current leader epoch; offset_epoch  the epoch of found_offset, or else of
--              earliest_offset;
--            is_catching_up  the high watermark is below the end of an earlier epoch, so it may once have been higher;
--            remote_blocks  the block_location() of the blocks that may have a better match, or NULL.
-- Errors:    none.
-- Tables:    partition_states, topic_definitions, log_epoch_ends (read), and as partition_bounds() and the searches.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_offsets(_log_ids bigint[], _partitions int[], _times bigint[])
RETURNS TABLE (
  ordinal int, earliest_offset bigint, end_offset bigint, stable_offset bigint, found_offset bigint, found_time bigint,
  leader_epoch int, offset_epoch int, is_catching_up boolean, remote_blocks bytea[])
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 100
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _epoch    CONSTANT int := log_epoch();
  _greatest CONSTANT bigint := 9223372036854775807;
BEGIN
  RETURN QUERY
  SELECT q.ordinal::int, q.earliest_offset, q.end_offset, q.stable_offset, q.found_offset,
         CASE WHEN q.found_offset IS NOT NULL AND q.wanted >= 0 THEN time_of_record(q.log_id, q.partition, q.found_offset) END,
         (_epoch + q.leader_epoch)::int,
         CASE WHEN q.end_offset IS NULL THEN NULL
              WHEN _epoch = 0 THEN q.first_epoch
              -- As epoch_of_offset().
              ELSE greatest(q.first_epoch,
                            (SELECT coalesce(min(e.epoch), _epoch) FROM log_epoch_ends e
                              WHERE e.log_id = q.log_id AND e.partition = q.partition
                                AND e.end_offset > coalesce(q.found_offset, q.earliest_offset))) END,
         (SELECT EXISTS (SELECT FROM log_epoch_ends))
           AND EXISTS (SELECT FROM log_epoch_ends e
                        WHERE e.log_id = q.log_id AND e.partition = q.partition AND e.end_offset > q.end_offset),
         CASE WHEN q.wanted >= 0 THEN (
           SELECT array_agg(r.location)
             FROM remote_blocks_at_timestamp(
                    q.log_id, q.partition,
                    CASE WHEN q.wanted = _greatest THEN time_of_record(q.log_id, q.partition, q.found_offset) ELSE q.wanted END,
                    _wants_greatest => q.wanted = _greatest) r) END
    FROM (SELECT b.*,
                 CASE WHEN b.wanted IS NULL OR b.end_offset IS NULL THEN NULL
                      WHEN b.wanted = _greatest THEN offset_of_max_timestamp(b.log_id, b.partition)
                      WHEN b.wanted >= 0 THEN offset_at_timestamp(b.log_id, b.partition, b.wanted)
                      ELSE (SELECT CASE WHEN b.wanted = -4 THEN p.earliest_offset
                                        WHEN NOT t.is_tiered THEN NULL
                                        WHEN b.wanted = -5 THEN p.remote_end_offset - 1
                                        ELSE coalesce(p.remote_end_offset, p.earliest_offset) END
                              FROM partition_states p
                              JOIN topic_definitions t USING (log_id)
                             WHERE p.log_id = b.log_id AND p.partition = b.partition) END AS found_offset
            FROM ROWS FROM (unnest(_log_ids), unnest(_partitions), unnest(_times), partition_bounds(_log_ids, _partitions))
                 WITH ORDINALITY AS b (log_id, partition, wanted, earliest_offset, end_offset, stable_offset, log_epoch,
                                       leader_epoch, first_epoch, ordinal)
          OFFSET 0) q  -- not flattened, which would search once for each use of found_offset
   ORDER BY q.ordinal;
END
$$;
