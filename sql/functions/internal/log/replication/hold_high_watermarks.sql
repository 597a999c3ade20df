-- hold_high_watermarks: keeps consumers from reading the appends of a backend whose wait for the synchronous standbys
-- is about to be cancelled. Cancelling makes its commit visible although no standby may have it.
--
-- Arguments: _pid  the backend. Call this in a transaction of its own, before cancelling or terminating the backend.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    pg_locks (read), high_watermarks (read, written), and as partition_tail() and first_unstable_offset().
--
-- The backend still holds the locks of its partitions. Its uncommitted transaction may have inserted the next version
-- in high_watermarks, so this function skips one version. The backend may also be ending producers' transactions, so
-- the last stable offset is held too.
CREATE OR REPLACE FUNCTION pgcursus_internal.hold_high_watermarks(_pid int)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM set_config('synchronous_commit', 'local', true);
  INSERT INTO high_watermarks (log_id, partition, version, high_watermark, stable_offset)
  SELECT k.log_id, k.partition, coalesce(w.version, 0) + 2, t.high_watermark, least(x.first_offset, w.stable_offset)
    FROM pg_locks l
   CROSS JOIN LATERAL (SELECT l.classid::bigint << 32 | l.objid::bigint AS key) a
   CROSS JOIN LATERAL (SELECT a.key >> 16 & 4294967295 AS log_id, (a.key & 65535)::int AS partition) k
   CROSS JOIN LATERAL partition_tail(k.log_id, k.partition) t
    LEFT JOIN LATERAL latest_watermark(k.log_id, k.partition) w ON true
    LEFT JOIN LATERAL first_unstable_offset(k.log_id, k.partition) x ON true
   WHERE l.pid = _pid AND l.locktype = 'advisory' AND l.objsubid = 1 AND l.granted
     AND a.key = partition_lock_key(k.log_id, k.partition)
      ON CONFLICT DO NOTHING;
END
$$;
