-- partition_bounds: the bounds of several partitions, in one snapshot.
--
-- Arguments: _log_ids, _partitions  the partitions, as parallel arrays.
-- Returns:   one row per pair, in order, with the offsets and the epoch as in fetch_batches(). The offsets are NULL if no
--            topic has the partition. leader_epoch and first_epoch are those of partition_states.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, log_epochs (read), and as last_stored_offsets(),
--            latest_watermark() and first_unstable_offset().
--
-- It repeats partition_tail()'s formula without a function call per partition. Each IN list is computed once. The
-- partitions of a log that has neither a floor nor an open transaction need no search for the last stable offset.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_bounds(_log_ids bigint[], _partitions int[])
RETURNS TABLE (
  earliest_offset bigint, end_offset bigint, stable_offset bigint, log_epoch int, leader_epoch bigint, first_epoch int)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 100
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _has_standbys CONSTANT boolean := current_setting('synchronous_standby_names') <> '';
  _last_offsets CONSTANT bigint[] := last_stored_offsets(_log_ids, _partitions);
BEGIN
  RETURN QUERY
  WITH logs AS MATERIALIZED (
    SELECT t.log_id,
           coalesce((SELECT true FROM stable_offset_floors f WHERE f.log_id = t.log_id
                      ORDER BY f.partition DESC, f.stable_offset DESC LIMIT 1),
                    (SELECT true FROM transaction_partitions x WHERE x.log_id = t.log_id AND NOT x.resolved
                      ORDER BY x.partition DESC, x.first_offset DESC LIMIT 1)) AS has_transactions
      FROM topic_definitions t
     WHERE t.log_id = ANY (_log_ids))
  SELECT p.log_start_offset, greatest(p.earliest_offset, least(p.end_offset, p.high_watermark)),
         least(p.first_unstable, greatest(p.earliest_offset, least(p.end_offset, p.high_watermark, p.stable_offset))),
         greatest((SELECT max(e.epoch) FROM log_epochs e), p.first_epoch), p.leader_epoch, p.first_epoch
    FROM unnest(_log_ids, _partitions, _last_offsets) WITH ORDINALITY AS w (log_id, partition, last_offset, ordinal)
    LEFT JOIN LATERAL (
           SELECT s.log_start_offset, s.earliest_offset, s.leader_epoch, s.first_epoch, h.high_watermark, h.stable_offset,
                  greatest(s.end_offset, w.last_offset + 1) AS end_offset,
                  CASE WHEN w.log_id IN (SELECT l.log_id FROM logs l WHERE l.has_transactions)
                       THEN (SELECT u.first_offset FROM first_unstable_offset(w.log_id, w.partition) u) END AS first_unstable
             FROM partition_states s
             LEFT JOIN (SELECT * FROM latest_watermark(w.log_id, w.partition) WHERE _has_standbys) h ON true
            WHERE s.log_id = w.log_id AND s.partition = w.partition
              AND (w.log_id IN (SELECT l.log_id FROM logs l)) IS TRUE  -- a hash lookup, not a join
           OFFSET 0) p ON true  -- not flattened, so that each partition is an index lookup
   ORDER BY w.ordinal;
END
$$;
