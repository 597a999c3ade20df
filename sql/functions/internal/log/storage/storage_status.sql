-- storage_status: the disk usage of the installation, for health checks, warnings and metrics.
--
-- Returns:   used_bytes   what counts against the limit, as of the last measure_storage(); file_bytes without a limit;
--            file_bytes   the size of all tables on disk;
--            limit_bytes  the max_storage_bytes in effect; 0: none;
--            state        ok, near_limit (above 80 %), over_limit or disk_full;
--            summary      the same as a message.
-- Errors:    none.
-- Tables:    broker_limits, storage_used, storage_over_limit (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.storage_status(
  OUT used_bytes bigint, OUT file_bytes bigint, OUT limit_bytes bigint, OUT state text, OUT summary text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  limit_bytes := (SELECT l.max_storage_bytes FROM broker_limits l);
  file_bytes := (SELECT sum(z.bytes)::bigint FROM table_file_sizes() z);
  used_bytes := coalesce(nullif(pg_sequence_last_value('storage_used'), 0), file_bytes);
  state := CASE WHEN to_regclass('pgcursus_internal.disk_reserve') IS NULL OR is_disk_full() THEN 'disk_full'
                WHEN pg_sequence_last_value('storage_over_limit') > 0 THEN 'over_limit'
                WHEN limit_bytes > 0 AND used_bytes > 0.8 * limit_bytes THEN 'near_limit'
                ELSE 'ok' END;
  summary := CASE state WHEN 'disk_full' THEN 'the disk of PostgreSQL is full: '
                        WHEN 'over_limit' THEN 'publishes are rejected: '
                        WHEN 'near_limit' THEN 'close to the limit: '
                        ELSE '' END
             || format('%s in use, and max_storage_bytes is %s', pg_size_pretty(used_bytes),
                       coalesce(pg_size_pretty(nullif(limit_bytes, 0)), 'not set'));
END
$$;
