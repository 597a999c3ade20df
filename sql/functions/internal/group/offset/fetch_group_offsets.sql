-- fetch_group_offsets: returns a group's committed offsets with leader epoch and metadata, for OffsetFetch.
--
-- Arguments: _log_ids, _partitions  parallel arrays; NULL: all partitions.
-- Returns:   one row per partition with a committed or pending offset. is_staged: an open transaction has an offset
--            pending (KIP-447). The offset may be negative; see store_offsets().
-- Tables:    group_definitions, offset_commits, assignable_topics, transaction_offsets, transaction_states,
--            transaction_cleanup (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.fetch_group_offsets(_group text, _log_ids bigint[], _partitions int[])
RETURNS TABLE (
  topic text, log_id bigint, partition int, next_offset bigint, leader_epoch int, metadata text, is_staged boolean)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  WITH RECURSIVE the_group AS MATERIALIZED (
    SELECT g.group_id FROM group_definitions g WHERE g.name = _group AND g.registered
  ), staged AS MATERIALIZED (
    SELECT DISTINCT o.log_id, o.partition
      FROM transaction_states x
     CROSS JOIN LATERAL (  -- OFFSET 0: only the offsets of open transactions are read, whatever the statistics
           SELECT f.* FROM transaction_offsets f WHERE f.transaction_id = x.transaction_id OFFSET 0) o
      JOIN the_group g ON g.group_id = o.group_id
     WHERE x.state = 'open' AND x.transaction_id > (SELECT c.finished_up_to FROM latest_cleanup() c)
  ), committed (log_id, partition) AS (  -- one probe for each partition, which passes none of its superseded offsets
    SELECT 9223372036854775807, 0 WHERE _log_ids IS NULL
     UNION ALL
    SELECT n.log_id, n.partition
      FROM committed c
     CROSS JOIN LATERAL (
           SELECT o.log_id, o.partition
             FROM offset_commits o
            WHERE o.group_id = (SELECT g.group_id FROM the_group g) AND (o.log_id, o.partition) < (c.log_id, c.partition)
            ORDER BY o.log_id DESC, o.partition DESC
            LIMIT 1) n
  ), wanted AS MATERIALIZED (
    SELECT * FROM unnest(_log_ids, _partitions) AS w (log_id, partition) WHERE w.partition >= 0
     UNION
    SELECT c.log_id, greatest(c.partition, -1 - c.partition) FROM committed c
     UNION
    SELECT s.log_id, s.partition FROM staged s WHERE _log_ids IS NULL
  )
  SELECT t.name, w.log_id, w.partition, c.next_offset, c.leader_epoch, c.metadata, s.log_id IS NOT NULL
    FROM wanted w
    JOIN assignable_topics t USING (log_id)
   CROSS JOIN the_group g
    LEFT JOIN LATERAL (
           SELECT newest.*
             FROM (VALUES (w.partition), (-1 - w.partition)) AS stored (partition),
                  LATERAL (SELECT o.next_offset, o.leader_epoch, o.metadata
                             FROM offset_commits o
                            WHERE o.group_id = g.group_id AND o.log_id = w.log_id AND o.partition = stored.partition
                            ORDER BY o.next_offset DESC
                            LIMIT 1) newest
            ORDER BY newest.next_offset DESC
            LIMIT 1) c ON true
    LEFT JOIN staged s USING (log_id, partition)
   WHERE c.next_offset IS NOT NULL OR s.log_id IS NOT NULL
   ORDER BY t.name, w.partition
$$;
