-- await_replication: the first of two steps that advance high watermarks. It reads the ends of partitions, and makes
-- its transaction wait for the synchronous standbys, which then have every record below those ends.
--
-- Arguments: _log_ids, _partitions  the partitions, as parallel arrays.
-- Returns:   the arguments for advance_high_watermarks(): the partitions whose high watermark is behind, with the
--            version of the watermark and the end offset. log_ids is NULL when there are none, or a standby is known to
--            be missing.
-- Errors:    none.
-- Tables:    high_watermarks (read), and as partition_tail().
--
-- Two steps are needed because a commit becomes visible even if its wait for the standbys is cancelled.
CREATE OR REPLACE FUNCTION pgcursus_internal.await_replication(
  _log_ids bigint[], _partitions int[],
  OUT log_ids bigint[], OUT partitions int[], OUT versions bigint[], OUT end_offsets bigint[])
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
BEGIN
  SELECT array_agg(q.log_id), array_agg(q.partition), array_agg(w.version), array_agg(t.end_offset)
    INTO log_ids, partitions, versions, end_offsets
    FROM unnest(_log_ids, _partitions) AS q (log_id, partition)
   CROSS JOIN LATERAL latest_watermark(q.log_id, q.partition) w
   CROSS JOIN LATERAL partition_tail(q.log_id, q.partition) t
   WHERE w.high_watermark < t.end_offset;
  IF log_ids IS NULL THEN
    RETURN;
  ELSIF NOT begin_durable_appends() THEN
    log_ids := NULL;
  END IF;
END
$$;
