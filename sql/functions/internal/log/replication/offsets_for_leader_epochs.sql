-- offsets_for_leader_epochs: the end offsets of leader epochs, for Kafka's OffsetForLeaderEpoch (KIP-101, KIP-320).
--
-- Arguments: _log_ids, _partitions, _leader_epochs  arrays of one length; epochs are 0 or more.
-- Returns:   a row for each element, in order:
--            current_epoch  the partition's leader epoch; NULL when the partition does not exist;
--            leader_epoch   the greatest leader epoch that is not above the requested one;
--            end_offset     where it ended, or the log end offset if no record can have been lost since.
--            The last two are -1 when the requested epoch is above the current one.
-- Errors:    none.
-- Tables:    partition_states (read), and as end_of_epoch() and partition_end().
CREATE OR REPLACE FUNCTION pgcursus_internal.offsets_for_leader_epochs(_log_ids bigint[], _partitions int[], _leader_epochs bigint[])
RETURNS TABLE (current_epoch int, leader_epoch int, end_offset bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT c.epoch::int,
         CASE WHEN q.epoch > c.epoch THEN -1 ELSE least(q.epoch, e.epoch + p.leader_epoch) END::int,
         CASE WHEN q.epoch > c.epoch THEN -1 ELSE coalesce(e.end_offset, partition_end(q.log_id, q.partition)) END
    FROM unnest(_log_ids, _partitions, _leader_epochs) WITH ORDINALITY AS q (log_id, partition, epoch, ordinal)
    LEFT JOIN partition_states p USING (log_id, partition)
   CROSS JOIN LATERAL (SELECT (SELECT log_epoch()) + p.leader_epoch AS epoch) c
   CROSS JOIN LATERAL end_of_epoch(q.log_id, q.partition, q.epoch::int) e
   ORDER BY q.ordinal
$$;
