-- log_version: identifies the history of a partition, so that a broker can tell whether a standby has the same records
-- as the primary. Brokers call it in the statement that calls fetch_batches(), on both servers, and compare the results.
--
-- Arguments: _log_id, _partition.
-- Returns:   epoch_began_at  the start of the current log epoch. Unlike a WAL position or the epoch's number, it differs
--              between the branches of a failover. NULL if the partition has records from after the end of that epoch
--              (record_epoch_end());
--            revision        of the topic's definition; NULL if no topic has this log;
--            is_compacted    whether the topic's cleanup policy lets compaction rewrite its records;
--            is_standby      false on a primary, and so after a promotion;
--            database_oid    differs in a copy made with CREATE DATABASE, which inherits the epoch.
-- Errors:    none.
-- Tables:    log_epochs, log_epoch_ends, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.log_version(
  _log_id bigint, _partition int,
  OUT epoch_began_at timestamptz, OUT revision bigint, OUT is_compacted boolean, OUT is_standby boolean,
  OUT database_oid bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
BEGIN
  SELECT CASE WHEN NOT EXISTS (SELECT FROM log_epoch_ends n
                                WHERE n.log_id = _log_id AND n.partition = _partition AND n.epoch = e.epoch)
              THEN e.began_at END,
         t.revision, t.cleanup_policy LIKE '%compact', pg_is_in_recovery(),
         (SELECT d.oid::bigint FROM pg_database d WHERE d.datname = current_database())
    INTO epoch_began_at, revision, is_compacted, is_standby, database_oid
    FROM (SELECT l.epoch, l.began_at FROM log_epochs l ORDER BY l.epoch DESC LIMIT 1) e
    LEFT JOIN topic_definitions t ON t.log_id = _log_id;
END
$$;
