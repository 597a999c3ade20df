-- queue_offsets: returns a queue's start offset and lag for each partition; both are NULL before the first delivery.
--
-- Errors:    PC001 group_not_found {group}.
-- Tables:    group_definitions, topic_definitions, partition_states, queue_positions (read), and as count_deliveries().
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_offsets(_group text)
RETURNS TABLE (topic text, partition int, start_offset bigint, leader_epoch bigint, log_id bigint, lag bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _g pgcursus_internal.group_definitions;
BEGIN
  SELECT g.* INTO _g FROM group_definitions g WHERE g.name = _group AND g.registered AND g.selector = 'queue';
  IF NOT FOUND THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  END IF;
  RETURN QUERY
  SELECT t.name, p.partition, coalesce(d.first_offset, q.next_offset), log_epoch() + p.leader_epoch, t.log_id,
         partition_end(t.log_id, p.partition) - q.next_offset + d.unsettled
    FROM topic_definitions t
    JOIN partition_states p ON p.log_id = t.log_id
    LEFT JOIN LATERAL queue_position(_g.group_id, t.log_id, p.partition) q ON true
   CROSS JOIN LATERAL count_deliveries(_g.group_id, t.log_id, p.partition, p.earliest_offset) d
   WHERE t.name = ANY (_g.topics)
   ORDER BY t.name, p.partition;
END
$$;
