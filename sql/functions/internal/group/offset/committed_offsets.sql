-- committed_offsets: looks up a batch of committed offsets, of any groups, in one snapshot.
--
-- Returns:   one row per array element, in order:
--            next_offset       NULL if there is no offset. For a queue, queue_start();
--            log_start_offset  that of the partition; NULL if it does not exist.
-- Tables:    group_definitions, offset_commits, partition_states (read), and as queue_start().
--
-- It inlines committed_offset(), which would run one query per element.
CREATE OR REPLACE FUNCTION pgcursus_internal.committed_offsets(
  _groups text[], _log_ids bigint[], _partitions int[])
RETURNS TABLE (next_offset bigint, log_start_offset bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
  SELECT CASE g.selector
           WHEN 'queue' THEN queue_start(g.group_id, w.log_id, w.partition)
           ELSE (SELECT o.next_offset
                   FROM offset_commits o
                  WHERE o.group_id = g.group_id AND o.log_id = w.log_id AND o.partition = w.partition
                  ORDER BY o.next_offset DESC
                  LIMIT 1)
         END,
         (SELECT p.log_start_offset FROM partition_states p WHERE p.log_id = w.log_id AND p.partition = w.partition)
    FROM unnest(_groups, _log_ids, _partitions) WITH ORDINALITY
           AS w (group_name, log_id, partition, ordinal)
    LEFT JOIN group_definitions g ON g.name = w.group_name AND g.registered
   ORDER BY w.ordinal;
END
$$;
