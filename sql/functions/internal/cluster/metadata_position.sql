-- metadata_position: the counterpart of the position of Kafka's metadata log, for DescribeQuorum.
--
-- Returns:   epoch  the log epoch, which a failover increments; wal_bytes  the primary's WAL position, or NULL.
CREATE OR REPLACE FUNCTION pgcursus_internal.metadata_position(OUT epoch int, OUT wal_bytes bigint)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT log_epoch(), (read_server('wal_position')).value::bigint
$$;
