-- required_replicas: the in-sync replicas that acks=all requires on a topic with Kafka's configs.
--
-- Arguments: _minimum, _replication_factor  the topic's own min.insync.replicas and replication factor.
-- Returns:   the minimum, but at most the number of replicas that exist, as in Kafka 4 (KIP-966). A database without
--            synchronous standbys has one; set_topic_configs() warns about that.
CREATE OR REPLACE FUNCTION pgcursus_internal.required_replicas(_minimum int, _replication_factor int)
RETURNS int
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT CASE WHEN has_synchronous_standbys() THEN least(_minimum, _replication_factor) ELSE 1 END
$$;
