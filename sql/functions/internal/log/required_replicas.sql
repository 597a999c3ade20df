-- required_replicas: the in-sync replicas that acks=all requires on a topic, unless it sets pgcursus.min.insync.strict.
--
-- Arguments: _minimum, _replication_factor  the topic's own min.insync.replicas and replication factor;
--            _broker_minimum  the broker's min_insync_replicas.
-- Returns:   the minimum, but at most the number of replicas that exist, as in Kafka 4 (KIP-966). A database without
--            synchronous standbys has one; warn_of_unmet_minimum() warns about that. An operator who has raised
--            _broker_minimum expects a standby, so that much is required even then.
CREATE OR REPLACE FUNCTION pgcursus_internal.required_replicas(_minimum int, _replication_factor int, _broker_minimum int)
RETURNS int
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT CASE WHEN has_synchronous_standbys() THEN least(_minimum, _replication_factor) ELSE greatest(1, least(_minimum, _replication_factor, _broker_minimum)) END
$$;
