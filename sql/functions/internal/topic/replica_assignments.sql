-- replica_assignments: the assigned replicas of a topic's partitions, for the brokers' cache of topic definitions.
--
-- Arguments: _log_id  the topic's log.
-- Returns:   a width, and then that many broker IDs for each partition, padded with 0. NULL if no partition has an
--            assignment.
-- Tables:    topic_definitions, partition_replicas (read).
--
-- VOLATILE, so that it sees the assignments that the calling statement has just stored.
CREATE OR REPLACE FUNCTION pgcursus_internal.replica_assignments(_log_id bigint)
RETURNS int[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _topic pg_catalog.record;
BEGIN
  SELECT t.topic_id, t.partition_count, max(cardinality(r.replicas)) AS width INTO _topic
    FROM topic_definitions t JOIN partition_replicas r USING (topic_id)
   WHERE t.log_id = _log_id
   GROUP BY t.topic_id;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  RETURN _topic.width ||
         ARRAY(SELECT coalesce(r.replicas[i.n], 0)
                 FROM generate_series(0, _topic.partition_count - 1) AS p (n)
                 LEFT JOIN partition_replicas r ON r.topic_id = _topic.topic_id AND r.partition = p.n
                CROSS JOIN generate_series(1, _topic.width) AS i (n)
                ORDER BY p.n, i.n);
END
$$;
