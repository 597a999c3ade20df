-- advance_high_watermarks: lets consumers read the records that the synchronous standbys are known to have.
--
-- Arguments: the results of await_replication(), whose transaction has committed without its wait being cancelled.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    high_watermarks (read, written).
--
-- The version stays, so a limit that an append has set or lifted in the meantime takes precedence. The commit waits for
-- the standbys too, or a failover could take back a high watermark that clients have seen.
CREATE OR REPLACE FUNCTION pgcursus_internal.advance_high_watermarks(
  _log_ids bigint[], _partitions int[], _versions bigint[], _end_offsets bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  -- A row that is locked is being replaced by another transaction.
  WITH replaced AS (
    SELECT o.ctid AS row_id, q.*
      FROM unnest(_log_ids, _partitions, _versions, _end_offsets) AS q (log_id, partition, version, end_offset)
     CROSS JOIN LATERAL latest_watermark(q.log_id, q.partition) w
      JOIN high_watermarks o
        ON (o.log_id, o.partition, o.version, o.high_watermark) = (w.log_id, w.partition, w.version, w.high_watermark)
     WHERE w.version = q.version AND w.high_watermark < q.end_offset
       FOR UPDATE OF o SKIP LOCKED
  ), deleted AS (
    DELETE FROM high_watermarks w WHERE w.ctid = ANY (ARRAY(SELECT r.row_id FROM replaced r))
  )
  INSERT INTO high_watermarks (log_id, partition, version, high_watermark)
  SELECT r.log_id, r.partition, r.version, r.end_offset FROM replaced r
      ON CONFLICT DO NOTHING;
END
$$;
